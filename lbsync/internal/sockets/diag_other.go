//go:build !linux

package sockets

import "errors"

func eachSocket(int, func(inode string, s socket)) error { return errors.ErrUnsupported }
