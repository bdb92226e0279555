//go:build !unix

package setup

import "io/fs"

// On Windows, files get the permissions of their directory.

func ownerOf(fs.FileInfo) owner { return owner{} }

func agentOwner(string) owner { return owner{} }

func lockDir(string) (unlock func(), err error) { return func() {}, nil }

func lockService(dir, _ string) (unlock func(), err error) { return lockDir(dir) }
