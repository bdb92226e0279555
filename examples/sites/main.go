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
	if _, err := e.runGossip(ctx, "keys init eu.keyring"); err != nil {
		return err
	}
	if _, err := e.runGossip(ctx, "keys init us.keyring"); err != nil {
		return err
	}
	token, err := e.runGossip(ctx, "token new eu -level read -service web -tokens-file us.tokens")
	if err != nil {
		return err
	}
	return os.WriteFile(e.Path("us.token"), []byte(token), 0o600)
}

// runGossip prints and runs a gossip command that needs no agent, and returns its output.
func (e *example) runGossip(ctx context.Context, line string) (string, error) {
	e.Say("$ gossip %s", line)
	r, err := e.Run(ctx, nil, "gossip", strings.Fields(line)...)
	if err != nil {
		return "", err
	}
	if r.Code != 0 {
		return "", fmt.Errorf("gossip %s: %s", line, r.Stderr)
	}
	return r.Stdout, nil
}

// start starts the agents, and registers their services.
func (e *example) start(ctx context.Context) error {
	e.Say("\nus-1 has web and db. eu-1 is the gateway to us. eu-2 has web, and gets all commands and questions below.")

	if err := e.addAgent(ctx, "us-1", "-config-file=us.hcl"); err != nil {
		return err
	}
	if err := e.register(ctx, "us-1", "web", webInUS); err != nil {
		return err
	}
	if err := e.register(ctx, "us-1", "db", "198.51.100.20"); err != nil {
		return err
	}

	if err := e.addAgent(ctx, "eu-1", "-config-file=eu.hcl", "-config-file=gateway.hcl"); err != nil {
		return err
	}
	if err := e.addAgent(ctx, "eu-2", "-config-file=eu.hcl", "-join="+e.Agents["eu-1"].Gossip); err != nil {
		return err
	}
	return e.register(ctx, "eu-2", "web", webInEU)
}

// addAgent starts an agent, and stores it in e.Agents.
func (e *example) addAgent(ctx context.Context, name string, args ...string) error {
	agent, err := e.StartAgent(ctx, harness.AgentConfig{Name: name, Args: args})
	e.Agents[name] = agent
	return err
}

// register gives an agent an instance of a service, at port 80 of the address.
func (e *example) register(ctx context.Context, agent, service, address string) error {
	_, err := e.Agents[agent].Must(ctx, "service", "register", "-name="+service, "-address="+address, "-port=80")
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
