//go:build !linux

// Package fdstore passes sockets to the next run of a service. Only Linux has a store for them.
package fdstore

import "os"

// Take returns nothing.
func Take() ([]*os.File, error) { return nil, nil }

// OpenNotifier returns nothing.
func OpenNotifier() (func(state string) error, error) { return nil, nil }

// Put closes a file.
func Put(f *os.File) error { return f.Close() }
