// Command terraform-deploy creates a cluster and deploys releases with Terraform. One apply makes an invitation,
// starts three agents, founds the cluster, and rolls out a release. A second release follows, and one that fails.
// Run it with `go run ./examples/terraform-deploy` after `make build`.
package main

import (
	"context"
	_ "embed"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/agenttest/loopback"
	"github.com/gossip/gossip/examples/internal/harness"
)

//go:embed main.tf
var plan string

// stepTimeout is the maximum duration of a step that takes seconds.
const stepTimeout = time.Minute

func main() {
	harness.Main("terraform-deploy", []string{"haproxy"}, func(ctx context.Context, shared *harness.Example) error {
		e := &example{Example: shared, hosts: map[string]host{}}
		defer e.killAgents()
		return harness.Steps(ctx, e.prepare, e.first, e.unchanged, e.second, e.failing, e.destroy)
	})
}

// example is the state that the steps share.
type example struct {
	*harness.Example
	tf       *harness.Terraform
	hosts    map[string]host
	balancer *harness.Balancer
}

// host is a machine for an agent, in the format of the variable hosts.
type host struct {
	Dir    string `json:"dir"`
	RPC    string `json:"rpc"`
	Gossip string `json:"gossip"`
}

// install is the handler of a release. One that begins with "bad" cannot be installed on web-2.
const install = `release=$(cat)
case $GOSSIP_SELF_NAME/$release in web-2/bad*) echo no room for $release >&2; exit 3 ;; esac
printf %s "$release" >release
`

// settings is the configuration of an agent, with the port of its web server.
const settings = `dns_addr       = ""
http_addr      = ""
tags           = { role = "web" }
event_handlers = ["entry:release/web=sh install"]

service {
  name = "web"
  port = %[1]d
  check {
    http     = "http://127.0.0.1:%[1]d/"
    interval = "1s"
  }
}
`

// prepare creates three hosts without agents, and the working directory of Terraform.
func (e *example) prepare(ctx context.Context) (err error) {
	for _, name := range []string{"web-1", "web-2", "web-3"} {
		if e.hosts[name], err = e.newHost(ctx, name); err != nil {
			return err
		}
	}

	variables, err := json.Marshal(map[string]any{"program": e.Program("gossip"), "hosts": e.hosts})
	if err != nil {
		return err
	}
	if _, err := e.Write("terraform/terraform.tfvars.json", string(variables)); err != nil {
		return err
	}
	if e.tf, err = e.Terraform(plan); err != nil {
		return err
	}
	_, err = e.tf.Must(ctx, "init")
	return err
}

// newHost creates what the image of a machine would have: a web server, settings and a handler.
func (e *example) newHost(ctx context.Context, name string) (host, error) {
	h := host{Dir: e.Path(name)}
	port, err := e.web(ctx, name, filepath.Join(h.Dir, "release"))
	if err != nil {
		return h, err
	}

	files := map[string]string{"release": "none", "install": install, "agent.hcl": fmt.Sprintf(settings, port)}
	for file, text := range files {
		if _, err := e.Write(filepath.Join(name, file), text); err != nil {
			return h, err
		}
	}

	for _, addr := range []*string{&h.RPC, &h.Gossip} {
		if *addr, err = loopback.FreeAddr(harness.Loopback(1)); err != nil {
			return h, err
		}
	}
	return h, nil
}

// web starts a web server that returns its name and release, and returns its port. It stops when ctx ends.
func (e *example) web(ctx context.Context, name, releaseFile string) (int, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return 0, err
	}

	server := &http.Server{
		ReadHeaderTimeout: 5 * time.Second,
		Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			text, err := os.ReadFile(releaseFile)
			if err != nil {
				http.Error(w, err.Error(), http.StatusInternalServerError)
				return
			}
			fmt.Fprintf(w, "%s runs %s\n", name, text)
		}),
	}

	go func() { _ = server.Serve(l) }() // until closed
	context.AfterFunc(ctx, func() { _ = server.Close() })
	return harness.Port(l.Addr().String()), nil
}

// killAgents ends the agents that Terraform has started and not destroyed, as after a failure.
func (e *example) killAgents() {
	for name, h := range e.hosts {
		text, _ := os.ReadFile(filepath.Join(h.Dir, "agent.pid"))
		pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
		if err != nil {
			continue
		}
		if p, err := os.FindProcess(pid); err == nil {
			_ = p.Kill()
		}
		log, _ := os.ReadFile(filepath.Join(h.Dir, "agent.log"))
		e.Say("\n-- %s\n%s", name, harness.LastLines(string(log), 8))
	}
}

// run runs apply or destroy, and shows and returns its summary.
func (e *example) run(ctx context.Context, command, release string) (string, error) {
	e.Say("\n$ %s %s -var=release=%s", e.tf.Name(), command, release)
	out, err := e.tf.Must(ctx, command, "-auto-approve", "-var=release="+release)
	if err != nil {
		return "", err
	}
	summary := harness.LastLines(out, 1)
	e.Say("%s", summary)
	return summary, nil
}

// first creates the cluster with v1, and starts HAProxy.
func (e *example) first(ctx context.Context) error {
	_, err := e.run(ctx, "apply", "v1")
	if err != nil {
		return err
	}
	ready, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	if e.balancer, err = e.StartBalancer(ready, &harness.Agent{RPC: e.hosts["web-1"].RPC}); err != nil {
		return err
	}
	return e.waitForRelease(ctx, "v1")
}

// unchanged shows that a second apply changes nothing.
func (e *example) unchanged(ctx context.Context) error {
	summary, err := e.run(ctx, "apply", "v1")
	if err == nil && !strings.Contains(summary, " 0 added, 0 changed, 0 destroyed") {
		err = fmt.Errorf("a second apply has made changes: %s", summary)
	}
	return err
}

// second deploys v2.
func (e *example) second(ctx context.Context) error {
	if _, err := e.run(ctx, "apply", "v2"); err != nil {
		return err
	}
	return e.waitForRelease(ctx, "v2")
}

// failing deploys a release that web-2 cannot install, so the apply fails and the hosts return to v2.
func (e *example) failing(ctx context.Context) error {
	e.Say("\n$ %s apply -var=release=bad", e.tf.Name())
	r, err := e.tf.Run(ctx, "apply", "-auto-approve", "-var=release=bad")
	if err != nil {
		return err
	}
	if r.Code == 0 || !strings.Contains(r.Stderr, "web-2 failed") {
		return fmt.Errorf("a deploy that failed on web-2 ended with exit code %d: %s%s", r.Code, r.Stdout, r.Stderr)
	}
	e.Say("%s", strings.TrimSpace(r.Stderr))

	// Terraform's error omits the output of the handler.
	e.Say("\n$ gossip rollout status release/web")
	r, err = e.Run(ctx, nil, e.Program("gossip"), "rollout", "status", "-rpc-addr="+e.hosts["web-1"].RPC, "release/web")
	if err != nil {
		return err
	}
	e.Say("%s", strings.TrimSpace(r.Stdout+r.Stderr))
	return e.waitForRelease(ctx, "v2")
}

// destroy stops the agents.
func (e *example) destroy(ctx context.Context) error {
	if _, err := e.run(ctx, "destroy", "v2"); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	return harness.Eventually(ctx, func() error {
		for name, h := range e.hosts {
			if conn, err := net.DialTimeout("tcp", h.RPC, time.Second); err == nil {
				_ = conn.Close()
				return fmt.Errorf("the agent %s still runs", name)
			}
		}
		return nil
	})
}

// waitForRelease waits until HAProxy reaches all hosts, and they run this release.
func (e *example) waitForRelease(ctx context.Context, release string) error {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	want := []string{"web-1 runs " + release, "web-2 runs " + release, "web-3 runs " + release}
	err := harness.Answers(ctx, e.balancer.Addr, want...)
	if err == nil {
		e.Say("HAProxy answers: %s.", strings.Join(want, ", "))
	}
	return err
}
