//go:build !linux

package dnsserver

import "os"

// Release does nothing: only Linux hands sockets to another server.
func (*Server) Release() (sockets []*os.File) { return nil }

// Adopt reports false: only Linux takes sockets from another server.
func (*Server) Adopt(string, []*os.File, <-chan struct{}) (bound string, ok bool) { return "", false }
