//go:build !linux

package proctree

import (
	"errors"
	"os"
)

func openPidfd(int) *os.File { return nil }

func awaitPidfd(*os.File) error { return errors.ErrUnsupported }
