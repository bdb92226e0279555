//go:build !unix

package install

import "errors"

// Trust returns an error, because installs need systemd.
func Trust(_, _ string) error { return errors.ErrUnsupported }
