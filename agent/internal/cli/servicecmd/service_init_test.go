package servicecmd

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/cli"
	"github.com/gossip/gossip/agent/internal/deploy/serviceinit"
	"github.com/gossip/gossip/agent/internal/setup"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/agent/x/suggest"
)

// Scripts pass -unit "$UNIT" for all their services.
func TestEmptyUnitIsNone(t *testing.T) {
	fs := flag.NewFlagSet("init", flag.ContinueOnError)
	env := &cli.Env{Stdout: io.Discard, Stderr: io.Discard, Getenv: func(string) string { return "" }}
	run := serviceInitCommand().Setup(env, fs)
	args := []string{"-port", "80", "-unit", "", "-no-start", "-dry-run", "-config-dir", t.TempDir(), "-unit-dir", t.TempDir()}
	if err := fs.Parse(args); err != nil {
		t.Fatal(err)
	}
	if err := run(t.Context(), []string{"web"}); err != nil {
		t.Error(err)
	}
}

func TestInitPrintsTheCheckForMySQL(t *testing.T) {
	t.Parallel()
	var stderr strings.Builder
	err := serviceInitFailure(&cli.Env{Stderr: &stderr}, fmt.Errorf("%w. Nothing was changed", new(setup.MySQLError)))
	if !errors.Is(err, cli.ErrSilent) || !strings.Contains(stderr.String(), "\nservice {\n") {
		t.Errorf("got %v, and the output %q", err, stderr.String())
	}
}

// The check of a program that listens only on 127.0.0.1 names the address that it has tried.
func TestInitPrintsTheOutputOfTheCheck(t *testing.T) {
	t.Parallel()
	const refused = "dial tcp 10.0.0.11:8080: connection refused"
	var o serviceinit.Options
	o.Name = "web"
	var r serviceinit.Result
	r.Instance = &api.LocalService{Instance: service.Instance{Status: service.Critical, Weight: 1, Output: refused + "\x1b[2J"}}

	if got := serviceInitText(o, r, suggest.After("")); !strings.Contains(got, refused) || strings.Contains(got, "\x1b") {
		t.Errorf("got %q, want the output without its control character", got)
	}
}

func TestInitSuggestsADeployAsItWasRun(t *testing.T) {
	t.Parallel()
	var o serviceinit.Options
	o.Name = "web"
	var r serviceinit.Result
	r.Instance = &api.LocalService{}
	r.Deploys = true

	for user, want := range map[string]string{"admin": "run: sudo gossip deploy web ", "": "run: gossip deploy web "} {
		env := &cli.Env{Getenv: func(name string) string { return map[string]string{"SUDO_USER": user}[name] }}
		if got := serviceInitText(o, r, env.User()); !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
