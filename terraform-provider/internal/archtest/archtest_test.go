// Package archtest tests the rules for imports between the packages of this module. Each rule has a
// reason.
package archtest

import (
	"encoding/json"
	"errors"
	"io"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

const (
	module = "github.com/gossip/gossip/terraform-provider"
	agent  = "github.com/gossip/gossip/agent"
)

type pkg struct {
	ImportPath string
	Imports    []string
	Deps       []string
}

// list returns the matching packages, without their tests.
func list(t *testing.T, patterns ...string) []pkg {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "go", append([]string{"list", "-json=ImportPath,Imports,Deps"}, patterns...)...)
	out, err := cmd.Output()
	if err != nil {
		if exit, ok := errors.AsType[*exec.ExitError](err); ok {
			t.Fatalf("go list: %v\n%s", err, exit.Stderr)
		}
		t.Fatal("go list:", err)
	}
	var pkgs []pkg
	for dec := json.NewDecoder(strings.NewReader(string(out))); ; {
		var p pkg
		if err := dec.Decode(&p); errors.Is(err, io.EOF) {
			return pkgs
		} else if err != nil {
			t.Fatal(err)
		}
		pkgs = append(pkgs, p)
	}
}

// in reports whether path is pkg or a package in it.
func in(path, pkg string) bool { return path == pkg || strings.HasPrefix(path, pkg+"/") }

// The provider is a client, so it must not depend on the implementation of the agent.
func TestProviderIsAClient(t *testing.T) {
	t.Parallel()
	forbidden := map[string]string{
		"github.com/hashicorp/memberlist":               "the provider asks an agent and gossips with nobody",
		"github.com/miekg/dns":                          "the provider answers no DNS",
		"github.com/gossip/gossip/dnsserver":     "the provider answers no DNS",
		"github.com/gossip/gossip/lbsync":        "siblings know each other by their programs only",
		"github.com/hashicorp/terraform-plugin-sdk":     "the plugin framework is what this provider is built on, alone",
		"github.com/hashicorp/terraform-plugin-testing": "it is for tests",
	}
	for _, dep := range list(t, module+"/cmd/terraform-provider-gossip")[0].Deps {
		for path, reason := range forbidden {
			if in(dep, path) {
				t.Errorf("the provider depends on %s: %s", dep, reason)
			}
		}
	}
}

// It may import only small, public packages of the agent.
func TestImportsFromAgent(t *testing.T) {
	t.Parallel()
	allowed := []string{
		agent + "/api", agent + "/x/agentstatus", agent + "/client", agent + "/service",
		agent + "/x/buildinfo", agent + "/x/format", agent + "/x/gate", agent + "/x/guard",
		agent + "/x/invitation", agent + "/x/safefile", agent + "/x/textfile",
		agent + "/x/failing", agent + "/x/hostwait", agent + "/x/suggest",
		agent + "/x/entrykey", agent + "/x/errno", agent + "/x/eventsize",
	}
	for _, p := range list(t, module+"/...") {
		for _, path := range p.Imports {
			if in(path, agent) && !slices.Contains(allowed, path) {
				t.Errorf("%s imports %s; of the agent only %v are for others", p.ImportPath, path, allowed)
			}
		}
	}
}

// The packages import each other in one direction only: provider, session, membership, poll.
func TestOneWay(t *testing.T) {
	t.Parallel()
	rules := []struct{ pkg, target, reason string }{
		{"internal/poll", module, "it is only a loop"},
		{"internal/membership", "github.com/hashicorp/terraform-plugin-framework", "what is made of members has nothing to do with Terraform"},
		{"internal/membership", agent + "/client", "it is given views and fetches none"},
		{"internal/membership", module + "/internal/session", "session imports it, not the other way round"},
		{"internal/session", "github.com/hashicorp/terraform-plugin-framework", "it knows nothing of Terraform but its log"},
		{"internal/session", module + "/internal/provider", "provider imports it, not the other way round"},
		{"internal/provider", agent + "/client", "session is the only one that asks agents"},
	}
	for _, r := range rules {
		for _, p := range list(t, module+"/"+r.pkg) {
			for _, path := range p.Imports {
				if in(path, r.target) {
					t.Errorf("%s imports %s: %s", r.pkg, path, r.reason)
				}
			}
		}
	}
}
