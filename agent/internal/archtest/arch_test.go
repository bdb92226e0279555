// Package archtest tests the rules for imports between packages. Each rule has a reason.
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

const module = "github.com/gossip/gossip/agent"

type pkg struct {
	ImportPath string
	Imports    []string
	Deps       []string
}

// packages returns the packages of the module, without their tests.
func packages(t *testing.T) []pkg {
	t.Helper()
	cmd := exec.Command("go", "list", "-json=ImportPath,Imports,Deps", module+"/...")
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
			break
		} else if err != nil {
			t.Fatal(err)
		}
		pkgs = append(pkgs, p)
	}
	if len(pkgs) < 10 {
		t.Fatalf("go list found only %d packages", len(pkgs))
	}
	return pkgs
}

// in reports whether path is pkg or a package in it.
func in(path, pkg string) bool { return path == pkg || strings.HasPrefix(path, pkg+"/") }

// TestOnlyImporters: only one package may import some dependencies.
func TestOnlyImporters(t *testing.T) {
	t.Parallel()
	rules := []struct {
		target string
		allow  []string // below the module
		reason string
	}{
		{"github.com/hashicorp/memberlist", []string{"internal/cluster/gossip", "internal/cluster/gossip/transport", "internal/cluster/gossip/mlprivate", "internal/simulation/simnet"},
			"memberlist is behind one adapter, so that all rules stay in the pure state machine; simnet is the network beneath it in tests"},
		{"github.com/gossip/gossip/dnsserver", []string{"internal/dns/dnsbridge", "internal/dns/dnspath", "internal/frontend/httpserver", "internal/frontend/webapi", "internal/cli/dnscmd", "internal/simulation/bench", "internal/sites", "internal/setup"},
			"the zone is built in one place; the others use the small DNS client, keys, labels, the zone as a file, and certificates"},
		{"github.com/miekg/dns", []string{"internal/dns/dnsbridge"},
			"miekg/dns will be replaced one day: it is behind one door"},
		{"github.com/hashicorp/mdns", []string{"internal/cluster/mdns"},
			"multicast DNS is behind one door"},
		{"text/template", []string{"internal/config"},
			"its evaluator looks up methods by name, so that the linker keeps every exported method, over a megabyte in each agent; config only parses"},
		{module + "/internal/logs/telemetry", []string{"internal/cli/agentcmd"},
			"figures are the process's: a process may hold several agents"},
		{module + "/internal/cluster/state", []string{"internal/cluster/core", "internal/cluster/gossip", "internal/cluster/antientropy", "internal/simulation/sim", "internal/cluster"},
			"readers read views: nobody else can reach the writer"},
		{module + "/internal/cluster/core", []string{"internal/cluster"},
			"only the cluster drives the core"},
		{module + "/internal/node", []string{"", "agenttest", "internal/cli/agentcmd", "internal/simulation/clustertest"},
			"node puts the parts together, so no part knows it"},
		{module + "/internal/system/docker", []string{"internal/deploy/install/observe", "internal/containers"},
			"access to Docker equals root, so the agent has none"},
		{module + "/internal/containers", []string{"internal/cli/containercmd"}, "the watcher is a process of its own"},
		{module + "/internal/node/nodetest", nil, "only tests import it"},
		{module + "/internal/simulation", []string{"agenttest"}, "simulations are for tests and measurements"},
		{module + "/internal/backend/backendtest", nil, "only tests import it"},
		{module + "/cmd", nil, "nothing imports a command"},
		{module + "/agenttest", []string{"internal/simulation/harness", "internal/node/nodetest"}, "test doubles are imported by tests alone"},
	}
	pkgs := packages(t)
	for _, r := range rules {
		for _, p := range pkgs {
			if in(p.ImportPath, r.target) {
				continue
			}
			allowed := slices.ContainsFunc(r.allow, func(a string) bool {
				return p.ImportPath == strings.TrimSuffix(module+"/"+a, "/")
			})
			if allowed {
				continue
			}
			for _, imp := range p.Imports {
				if in(imp, r.target) {
					t.Errorf("%s imports %s: %s", p.ImportPath, imp, r.reason)
				}
			}
		}
	}
}

// TestForbidden: some packages must not depend on others, directly or indirectly.
func TestForbidden(t *testing.T) {
	t.Parallel()
	rules := []struct {
		pkg    string
		direct []string // must not be imported
		deps   []string // must not be reached at all
		reason string
	}{
		{"internal/cluster/state", []string{"net", "os", "sync", "time/tzdata", "math/rand"}, nil,
			"the protocol is a pure function: no I/O, no locks, no global randomness"},
		{"internal/wire/lamport", []string{"net", "os", "sync"}, nil, "a clock is a number"},
		{"internal/cluster/contact", []string{"net", "os", "sync"}, nil, "the plan is pure; the agent carries it out"},
		{"internal/view", []string{"net", "os"}, nil, "views are values"},
		{"internal/registry/definition", []string{"os", "sync"}, nil, "definitions are values"},
		{"internal/containers/desired", []string{"context", "net", "os", "sync"}, nil, "instances are a pure function of containers"},
		{"internal/view/ready", []string{"net", "os", "sync"}, nil, "readiness is a pure function of facts"},
		{"internal/view/trust", []string{"net", "os", "sync"}, nil, "judgement is a pure function of what happened and when"},
		{"api", nil, []string{"github.com/"}, "whoever speaks the protocol pulls in nothing else"},
		{"x/guard", []string{"net", "os"}, []string{"github.com/"}, "the rule is pure, and everyone may afford it"},
		{"x/gate", []string{"net", "os", "sync", "time"}, []string{"github.com/"}, "the rule is pure, and Terraform uses it too"},
		{"service", []string{"net", "os"}, []string{"github.com/"}, "reading tags is pure, and everyone may afford it"},
		{"x/logqueue", []string{"net"}, []string{"github.com/"}, "lbsync writes its log with it, too"},
		{"x/safefile", []string{"net"}, []string{"github.com/"}, "lbsync replaces its files with it, too"},
		{"client", nil, []string{"github.com/hashicorp/memberlist", "github.com/miekg/dns", "github.com/hashicorp/hcl", "github.com/hashicorp/go-sockaddr"},
			"lbsync and the Terraform provider must not carry an agent"},
	}
	pkgs := packages(t)
	for _, r := range rules {
		i := slices.IndexFunc(pkgs, func(p pkg) bool { return p.ImportPath == module+"/"+r.pkg })
		if i < 0 {
			t.Errorf("package %s is gone: mend this rule", r.pkg)
			continue
		}
		for _, imp := range pkgs[i].Imports {
			if slices.Contains(r.direct, imp) {
				t.Errorf("%s imports %s: %s", r.pkg, imp, r.reason)
			}
		}
		for _, dep := range pkgs[i].Deps {
			if in(dep, module) {
				continue
			}
			for _, bad := range r.deps {
				if strings.HasPrefix(dep, bad) {
					t.Errorf("%s depends on %s: %s", r.pkg, dep, r.reason)
				}
			}
		}
	}
}
