// Command prometheus shows how Prometheus finds all agents through one of them, and reports a
// failed service and a failed host. Run it with `go run ./examples/prometheus` after `make build`.
package main

import (
	"context"
	"embed"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/gossip/gossip/agent/agenttest/loopback"
	"github.com/gossip/gossip/examples/internal/harness"
)

//go:embed *.yml
var files embed.FS

func main() {
	harness.Main("prometheus", []string{"prometheus", "promtool"}, func(ctx context.Context, shared *harness.Example) error {
		e := &example{Example: shared}
		return harness.Steps(ctx, e.start, e.rules, e.scrape, e.serviceFails, e.hostFails)
	})
}

// example is the state that the steps share.
type example struct {
	*harness.Example
	prometheus string // host:port
}

// start starts two agents that serve metrics, and writes the configuration with which Prometheus
// asks the first agent for its targets.
func (e *example) start(ctx context.Context) error {
	for _, name := range []string{"web-1", "web-2"} {
		http, err := loopback.FreeAddr(harness.Loopback(1))
		if err != nil {
			return err
		}
		args := []string{fmt.Sprintf("-tag=svc:gossip=%d", harness.Port(http))}
		if name == "web-1" {
			// The rules wait for a minute, so that a restart is no alert. The example does not.
			replace := map[string]string{"127.0.0.1:8500": http, "15s": "1s", "for: 1m": "for: 1s"}
			if err := e.Unpack(files, replace); err != nil {
				return err
			}
		} else {
			args = append(args, "-join="+e.Agents["web-1"].Gossip)
		}

		if e.Agents[name], err = e.StartAgent(ctx, harness.AgentConfig{Name: name, HTTP: http, Args: args}); err != nil {
			return err
		}
	}
	return nil
}

// rules tests the alert rules as they are shipped.
func (e *example) rules(ctx context.Context) error {
	for _, name := range []string{"alerts.yml", "alerts_test.yml"} {
		text, err := files.ReadFile(name)
		if err != nil {
			return err
		}
		if _, err := e.Write("rules/"+name, string(text)); err != nil {
			return err
		}
	}

	promtool, err := harness.LookPath("promtool")
	if err != nil {
		return err
	}
	r, err := e.Run(ctx, nil, promtool, "test", "rules", "rules/alerts_test.yml")
	if err == nil && r.Code != 0 {
		err = fmt.Errorf("the alert rules fail their test: %s%s", r.Stdout, r.Stderr)
	}
	return err
}

// scrape starts Prometheus and waits until it has metrics of both agents.
func (e *example) scrape(ctx context.Context) error {
	program, err := harness.LookPath("prometheus")
	if err != nil {
		return err
	}
	if e.prometheus, err = loopback.FreeAddr(harness.Loopback(1)); err != nil {
		return err
	}
	_, err = e.Start("prometheus", program,
		"--config.file=prometheus.yml", "--storage.tsdb.path=data", "--web.listen-address="+e.prometheus)
	if err != nil {
		return err
	}

	err = harness.Eventually(ctx, func() error {
		text, err := harness.GetPath(ctx, e.prometheus, "/api/v1/query?query=gossip_members")
		if err != nil {
			return err
		}
		for _, name := range []string{"web-1", "web-2"} {
			if !strings.Contains(text, `"node":"`+name+`"`) {
				return fmt.Errorf("no metrics of %s yet: %s", name, text)
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	e.Say("Prometheus has found both agents.")
	return nil
}

// serviceFails registers a service that does not run.
func (e *example) serviceFails(ctx context.Context) error {
	dead, err := loopback.FreeAddr(harness.Loopback(1))
	if err != nil {
		return err
	}
	e.Say("\n$ gossip service register -name web -check-tcp %s    # nothing listens there", dead)
	_, err = e.Agents["web-1"].Must(ctx, "service", "register", "-name=web", "-check-tcp="+dead, "-interval=1s")
	if err != nil {
		return err
	}
	return e.fires(ctx, "GossipServiceDown", "service", "web")
}

// hostFails kills an agent.
func (e *example) hostFails(ctx context.Context) error {
	e.Say("\nweb-2 dies.")
	e.Agents["web-2"].Kill()
	return e.fires(ctx, "GossipAgentDown", "node", "web-2")
}

// fires waits until an alert fires with this label.
func (e *example) fires(ctx context.Context, alert, label, value string) error {
	return harness.Eventually(ctx, func() error {
		text, err := harness.GetPath(ctx, e.prometheus, "/api/v1/alerts")
		if err != nil {
			return err
		}

		var answer struct {
			Data struct {
				Alerts []struct {
					State               string
					Labels, Annotations map[string]string
				}
			}
		}
		if err := json.Unmarshal([]byte(text), &answer); err != nil {
			return err
		}

		for _, a := range answer.Data.Alerts {
			if a.State == "firing" && a.Labels["alertname"] == alert && a.Labels[label] == value {
				e.Say("%s fires for %s: %s", alert, value, a.Annotations["summary"])
				return nil
			}
		}
		return fmt.Errorf("%s does not fire yet: %s", alert, text)
	})
}
