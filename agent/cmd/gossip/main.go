// Command gossip is the agent and its command line in one program: "gossip agent" runs on every host, all other
// commands talk to a running agent over RPC, and work against a stock Serf agent too. Names, flags, output and
// exit codes are those of Serf's command line (Serf reference 5), except that errors go to standard error, each
// on one line, and that lists are sorted.
package main

import (
	"os"

	"golang.org/x/term"

	"github.com/gossip/gossip/agent/internal/cli"
	"github.com/gossip/gossip/agent/internal/cli/output"
)

// The build sets version and commit (-ldflags "-X main.version=v1.2.3").
var version, commit string

func main() { os.Exit(processEnv().Main(os.Args[1:])) }

func processEnv() *cli.Env {
	return &cli.Env{
		Style:   output.Style{Terminal: term.IsTerminal(int(os.Stdout.Fd()))},
		Stdin:   os.Stdin,
		Stdout:  os.Stdout,
		Stderr:  os.Stderr,
		Getenv:  os.Getenv,
		Tasks:   tasks,
		Version: version,
		Commit:  commit,
	}
}
