//go:build !unix

package install

import (
	"errors"
	"time"
)

// Trust returns an error, because installs need systemd.
func Trust(_, _ string) error { return errors.ErrUnsupported }

func changeTime(string) (time.Time, error) { return time.Time{}, errors.ErrUnsupported }
