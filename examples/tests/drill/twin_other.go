//go:build !linux

package main

import (
	"net"
	"time"

	"github.com/gossip/gossip/examples/internal/harness"
)

type delayLine struct{}

func newDelayLine(*namespace, string, func(time.Duration)) (*delayLine, error) {
	return nil, errNoNamespaces
}
func (*delayLine) add(_, _ time.Duration)            {}
func setFrozen(*harness.Process, bool)               {}
func closedByPeer(net.Conn) bool                     { return true }
func setClock(*harness.Process, time.Duration) error { return errNoNamespaces }
