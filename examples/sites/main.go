// Command sites links two clusters, and shows how a service fails over to the other one and returns. Run it with
// `go run ./examples/sites` after `make build`.
package main

import (
	"context"
	"embed"
	"fmt"
	"os"
	"strconv"
	"strings"

	"github.com/gossip/gossip/agent/agenttest/loopback"
	"github.com/gossip/gossip/examples/internal/harness"
)

//go:embed *.hcl
var files embed.FS

// The addresses of the instances. The example only looks them up.
const (
	webInEU = "192.0.2.10"
	webInUS = "198.51.100.10"
)

func main() {
	harness.Main("sites", []string{"dig"}, func(ctx context.Context, shared *harness.Example) error {
		e := &example{shared}
		return harness.Steps(ctx, e.secrets, e.start, e.link, e.failOver, e.comeBack, e.loseSite)
	})
}

type example struct{ *harness.Example }

// secrets creates a gossip key for each site, and the certificate and token with which eu reads us.
func (e *example) secrets(ctx context.Context) error {
	addr, err := loopback.FreeAddr(harness.Loopback(1))
	if err != nil {
		return err
	}
	if err := e.Unpack(files, map[string]string{"127.0.0.1:7374": addr}); err != nil {
		return err
	}
	if err := writeCertificate(e.Path("us.pem"), e.Path("us-key.pem")); err != nil {
		return err
	}

	e.Say("Each site has its own gossip key. The token for eu allows only the service web.\n")
	commands := []string{
		"keys init eu.keyring",
		"keys init us.keyring",
		"token new eu -level read -service web -tokens-file us.tokens",
	}
	var r harness.Result
	for _, line := range commands {
		e.Say("$ gossip %s", line)
		if r, err = e.Run(ctx, nil, "gossip", strings.Fields(line)...); err != nil {
			return err
		}
		if r.Code != 0 {
			return fmt.Errorf("gossip %s: %s", line, r.Stderr)
		}
	}

	// The last command has printed the token.
	return os.WriteFile(e.Path("us.token"), []byte(r.Stdout), 0o600)
}

// start starts the agents, and registers their services.
func (e *example) start(ctx context.Context) (err error) {
	e.Say("\nus-1 has web and db. eu-1 is the gateway to us. eu-2 has web, and gets all commands and questions below.")

	// Both functions do nothing after the first error, which stays in err.
	start := func(name string, args ...string) {
		if err == nil {
			e.Agents[name], err = e.StartAgent(ctx, harness.AgentConfig{Name: name, Args: args})
		}
	}
	register := func(agent, name, address string) {
		if err == nil {
			_, err = e.Agents[agent].Must(ctx, "service", "register", "-name="+name, "-address="+address, "-port=80")
		}
	}

	start("us-1", "-config-file=us.hcl")
	register("us-1", "web", webInUS)
	register("us-1", "db", "198.51.100.20")
	start("eu-1", "-config-file=eu.hcl", "-config-file=gateway.hcl")
	if err != nil {
		return err
	}
	start("eu-2", "-config-file=eu.hcl", "-join="+e.Agents["eu-1"].Gossip)
	register("eu-2", "web", webInEU)
	return err
}

// link shows the copy of us.
func (e *example) link(ctx context.Context) error {
	e.Say("\nThe columns are: site, state, age of the copy, instances, round trip, gateways.")
	return harness.Steps(ctx,
		e.gossip("sites", " up "),
		e.dig("web.service.gossip", webInEU),
		e.dig("web.service.us.gossip", webInUS),
		e.dig("db.service.us.gossip", "SERVFAIL"))
}

func (e *example) failOver(ctx context.Context) error {
	e.Say("\nA rule sends the clients of web.query.gossip to us while eu has no healthy instance.")
	return harness.Steps(ctx,
		e.gossip("failover set web -to us -return-after 2s", "fails over"),
		e.dig("web.query.gossip", webInEU),
		e.gossip("service maintenance web on", "web"),
		e.dig("web.query.gossip", webInUS),
		e.gossip("failover list", "web is in us"))
}

func (e *example) comeBack(ctx context.Context) error {
	e.Say("\nThe clients return when the local instance has been healthy for 2 seconds.")
	return harness.Steps(ctx, e.gossip("service maintenance web off", "web"), e.dig("web.query.gossip", webInEU))
}

func (e *example) loseSite(ctx context.Context) error {
	e.Say("\nus-1 dies. Questions about us get the last copy.")
	e.Agents["us-1"].Kill()
	return harness.Steps(ctx, e.gossip("sites", " stale "), e.dig("web.service.us.gossip", webInUS))
}

// gossip returns a step that repeats a command until its output has a text, and prints it.
func (e *example) gossip(line, want string) func(context.Context) error {
	return func(ctx context.Context) error {
		args := strings.Fields(line)
		return harness.Eventually(ctx, func() error {
			r, err := e.Agents["eu-2"].Command(ctx, args[0], args[1:]...) // 'sites' exits with 1 while a site is not up
			if err != nil {
				return err
			}
			if !strings.Contains(r.Stdout, want) {
				return fmt.Errorf("gossip %s does not print %q: %s%s", line, want, r.Stdout, r.Stderr)
			}
			e.Say("\n$ gossip %s\n%s", line, strings.TrimSpace(r.Stdout))
			return nil
		})
	}
}

// dig returns a step that waits until a name has exactly this address, or the status SERVFAIL.
func (e *example) dig(name, want string) func(context.Context) error {
	return func(ctx context.Context) error {
		program, err := harness.LookPath("dig")
		if err != nil {
			return err
		}
		server := e.Agents["eu-2"].DNS

		return harness.Eventually(ctx, func() error {
			r, err := e.Run(ctx, nil, program, "@"+harness.Host(server), "-p", strconv.Itoa(harness.Port(server)),
				"+noall", "+comments", "+answer", name)
			if err != nil {
				return err
			}
			if answer(r.Stdout) != want {
				return fmt.Errorf("%s is not %s:\n%s", name, want, r.Stdout)
			}
			e.Say("\n$ dig %s\n%s", name, want)
			return nil
		})
	}
}

// answer returns the addresses in the output of dig, or SERVFAIL.
func answer(output string) string {
	if strings.Contains(output, "status: SERVFAIL") {
		return "SERVFAIL"
	}
	var addresses []string
	for line := range strings.Lines(output) {
		if f := strings.Fields(line); len(f) == 5 && f[3] == "A" {
			addresses = append(addresses, f[4])
		}
	}
	return strings.Join(addresses, " ")
}
