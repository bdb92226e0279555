//go:build !windows

package main

import (
	"testing"

	"github.com/rogpeppe/go-internal/testscript"
)

// endingChildren does nothing: a handler that has been forked runs to its end without the agent.
func endingChildren(m *testing.M) testscript.TestingM { return m }
