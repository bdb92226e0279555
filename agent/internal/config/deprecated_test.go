package config

import (
	"slices"
	"testing"
)

func TestOutward(t *testing.T) {
	t.Parallel()
	running := Default()
	running.Replication.Keys = "keys"
	for _, transfer := range [][]string{{"127.0.0.0/8"}, {"key=a"}, nil} {
		next := running.Clone()
		next.Outward.Transfer = transfer
		if _, err := next.Complete(); err != nil {
			t.Fatal(err)
		}
		running = running.Reload(next)
		if got := running.Replication; !slices.Equal(got.Transfer, transfer) || got.Keys != "keys" || got.UpdateOwner != "gossip" {
			t.Errorf("transfers to %v: got %+v", transfer, got)
		}
	}
}
