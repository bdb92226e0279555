// Command gossip-lbsync keeps load balancers in sync with the members of a gossip or Serf cluster.
package main

import (
	"context"
	"os"
	"os/signal"
	"syscall"

	"github.com/gossip/gossip/agent/x/buildinfo"
	"github.com/gossip/gossip/agent/x/subprocess"
)

// The build sets version and commit (-ldflags "-X main.version=v1.2.3").
var version, commit string

func thisBuild() buildinfo.Info { return buildinfo.Read(version, commit) }

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	code := subprocess.ReapOrphans(func() int { return execute(ctx, os.Args[1:], os.Stdout, os.Stderr) })
	stop()
	os.Exit(code)
}
