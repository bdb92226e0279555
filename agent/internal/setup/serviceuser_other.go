//go:build !linux

package setup

import "context"

// BecomeServiceUser changes nothing: only Linux has the packages.
func BecomeServiceUser(context.Context, []string) (string, error) { return "", nil }
