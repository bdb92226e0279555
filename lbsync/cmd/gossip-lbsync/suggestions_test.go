package main

import (
	"testing"

	"github.com/gossip/gossip/agent/x/suggest/suggesttest"
)

func TestSuggestedCommands(t *testing.T) {
	t.Parallel()
	suggesttest.Check(t, "../../..", suggesttest.Program{
		Name:     "gossip-lbsync",
		Commands: verbNames(),
		Parse: func(args []string) error {
			_, _, err := parse(args)
			return err
		},
	})
}
