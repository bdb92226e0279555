//go:build unix

package provider

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/terraform-plugin-go/tftypes"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest"
)

// These tests have real agents with handlers, and blocks with default arguments.

// startHandlers starts a cluster with one member for each handler, named web-1, web-2 and so on. ""
// stands for no handler.
func startHandlers(t *testing.T, handlers ...string) []*agent.Agent {
	t.Helper()
	if testing.Short() {
		t.Skip("waits for handlers")
	}
	return agenttest.Cluster(t, "web", len(handlers), func(i int, cfg *agent.Config) {
		if handlers[i] != "" {
			cfg.EventHandlers = []string{handlers[i]}
		}
	})
}

// contents returns the text of a file, or "" without one.
func contents(path string) string {
	text, _ := os.ReadFile(path)
	return string(text)
}

func awaitContents(t *testing.T, path, want string) {
	t.Helper()
	read := func() string { return contents(path) }
	agenttest.Poll(t, fmt.Sprintf("%s has %q", path, want), func() bool { return read() == want }, read)
}

func TestEventFailsAfterSlowHandlers(t *testing.T) {
	t.Parallel()
	const handler = "user:deploy=sleep 7; exit 3"
	c := newCore(t, "gossip_event", startHandlers(t, handler, handler)[0].RPCAddr())
	c.applyFails(deployWith(""), "web-2: the handler failed (sleep 7; exit 3: exit status 3)")
	c.plans(toReplace, deployWith(""))
}

// The handler takes longer than the default of wait.timeout, and than timeouts.create.
func TestEventAwaitsALongHandler(t *testing.T) {
	t.Parallel()
	c := newCore(t, "gossip_event", startHandlers(t, "", "user:deploy=sleep 40")[0].RPCAddr())
	c.applies(toCreate, deployWith(""))
	c.has(attributes{"receipts.web-1": "no-handler", "receipts.web-2": "ok"})
}

// An agent stops without leaving, just before the first event.
func TestEventBesideADeadMember(t *testing.T) {
	t.Parallel()
	log := filepath.Join(t.TempDir(), "log")
	agents := startHandlers(t, "user:deploy=cat >>"+log, "", "")
	agenttest.Stop(t, agents[2])

	c := newCore(t, "gossip_event", agents[0].RPCAddr())
	c.applies(toCreate, deployWith(`"payload": "v1"`))
	agenttest.WaitMembers(t, agents[0], 1, "failed")
	c.applies(toReplace, deployWith(`"payload": "v2"`))
	awaitContents(t, log, "v1\nv2\n")
}

// The last host still runs the event. The apply fails until the others are removed.
func TestEventOfTheLastHost(t *testing.T) {
	t.Parallel()
	log := filepath.Join(t.TempDir(), "log")
	agents := startThreeHosts(t, "user:deploy=cat >>"+log)
	loseOthers(t, agents)

	c := newCore(t, "gossip_event", agents[0].RPCAddr())
	c.applyFails(deployWith(`"payload": "v1"`), "force-leave")
	awaitContents(t, log, "v1\n")
	forgetOthers(t, agents)
	c.applies(toReplace, deployWith(`"payload": "v1"`))
}

// A member that is down runs the event when it returns, once for each apply that has fired it.
func TestEventWhoseOnlyHandlerIsDown(t *testing.T) {
	t.Parallel()
	agents := startHandlers(t, "", "", "user:deploy=true")
	agenttest.Stop(t, agents[2])
	agenttest.WaitMembers(t, agents[0], 1, "failed")

	c := newCore(t, "gossip_event", agents[0].RPCAddr())
	c.applyFails(deployWith(`"wait": {}`), "no handler ran")
	c.wantWarning(c.fromJSON("{"+deployWith("")+"}"), "No handler ran")
	c.applies(noChange, deployWith(""))
}

// The handler waits while its agent restarts, as one with "systemctl restart gossip" does.
func TestHandlerRestartsItsAgent(t *testing.T) {
	t.Parallel()
	for name, restarts := range map[string]int{"the provider's agent": 0, "another member": 1} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			handlers := []string{"", "", ""}
			handlers[restarts] = fmt.Sprintf("user:deploy=echo run >>%s/log; while [ -e %[1]s/log ]; do sleep 0.2; done", dir)
			agents := startHandlers(t, handlers...)
			c := newCore(t, "gossip_event", agents[0].RPCAddr())
			actions := c.plans(toCreate, deployWith(""))
			result := make(chan string, 1)
			go func() { result <- c.applyPlan(actions) }()

			awaitContents(t, dir+"/log", "run\n")
			address := agents[restarts].GossipAddr()
			agenttest.Stop(t, agents[restarts])
			agenttest.Start(t, fmt.Sprint("web-", restarts+1), func(cfg *agent.Config) {
				cfg.Bind = address
				seededBy(agents[2].GossipAddr())(cfg)
			})

			restarted := time.Now()
			if errs := <-result; errs != "" || c.warnings.Len() == 0 {
				t.Errorf("got the errors %q, and the warnings %q", errs, &c.warnings)
			}
			if took := time.Since(restarted); took > time.Minute {
				t.Errorf("the apply ended %v after the restart", took)
			}
			c.plans(noChange, deployWith(""))
			awaitContents(t, dir+"/log", "run\n")
		})
	}
}

func TestQueryWithHandlers(t *testing.T) {
	t.Parallel()
	const (
		answers = "query:q=echo ok"
		fails   = "query:q=echo hunter | tr a-z A-Z; exit 1"
		silent  = "query:q=true"
	)
	for name, tc := range map[string]struct {
		handlers  []string
		arguments string
		want      string // in the error
	}{
		"two of three fail":       {[]string{answers, fails, fails}, "", "failed on 2 of 3 members: web-2, web-3"},
		"no response":             {[]string{"", silent}, "", "none of 2 members responded"},
		"no member":               {[]string{answers}, `"filter_nodes": ["typo"]`, "no alive member matches"},
		"others have no handler":  {[]string{answers, "", silent}, "", ""},
		"only the leader answers": {[]string{answers, fails, fails}, `"min_responses": 1`, ""},
		"no response is needed":   {[]string{silent}, `"min_responses": 0`, ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newCore(t, "gossip_query", startHandlers(t, tc.handlers...)[0].RPCAddr())
			arguments := fields(`"name": "q", "query_timeout": "3s"`, tc.arguments)
			errs := c.applyPlan(c.plans(toCreate, arguments))
			wantError(t, errs, tc.want)
			if (errs == "") != (tc.want == "") || strings.Contains(errs+c.warnings.String(), "HUNTER") {
				t.Errorf("got the errors %q, and the warnings %q", errs, &c.warnings)
			}
		})
	}
}

func TestQueryActionFailsWithoutResponse(t *testing.T) {
	t.Parallel()
	_, said := serve(t, newFakeAgent(t, "n1", "")).invoke("gossip_query", map[string]tftypes.Value{"name": text("q")})
	wantError(t, said, "none of 1 members responded")
}

// The apply fails, and so does each later one until a handler succeeds.
func TestEntryHandlersFailEverywhere(t *testing.T) {
	t.Parallel()
	for first, retry := range map[effect]effect{toCreate: toReplace, toUpdate: toUpdate} {
		t.Run(string(first), func(t *testing.T) {
			t.Parallel()
			repaired := filepath.Join(t.TempDir(), "repaired")
			handler := `entry:k=[ "$(cat)" != bad ] || [ -e ` + repaired + ` ]`
			c := newCore(t, "gossip_entry", startHandlers(t, "", handler, handler)[0].RPCAddr())
			if first == toUpdate {
				c.applies(toCreate, `"key": "k", "value": "good"`)
			}

			const bad = `"key": "k", "value": "bad"`
			errs := c.applyPlan(c.plans(first, bad))
			wantError(t, errs, "its handlers have failed on all members")
			wantError(t, errs, "web-3: handler")
			wantError(t, c.applyPlan(c.plans(retry, bad)), "its handlers have failed on all members")

			succeeds(t, os.WriteFile(repaired, nil, 0o600))
			c.applies(retry, bad)
			c.has(attributes{"complete": absent})
		})
	}
}

func TestEntryWithSomeFailedHandlers(t *testing.T) {
	t.Parallel()
	const fails = "entry:k=exit 1"
	for name, tc := range map[string]struct {
		handlers           []string
		arguments, warning string
	}{
		"one broken host": {[]string{"entry:k=true", fails, "entry:k=true"}, "", "web-2: handler exit 1"},
		"a slow success":  {[]string{fails, "entry:k=sleep 7"}, "", ""},
		"no handler":      {[]string{"", "entry:other=exit 1"}, "", ""},
		"no wait":         {[]string{fails}, `"wait": {"timeout": "0s"}`, ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			agents := startHandlers(t, tc.handlers...)
			c := newCore(t, "gossip_entry", agents[0].RPCAddr())
			c.applies(toCreate, fields(`"key": "k", "value": "v"`, tc.arguments))
			wantError(t, c.warnings.String(), tc.warning)

			c.destroys()
			succeeds(t, checkEntry(t, agenttest.Dial(t, agents[0]), "k", ""))
		})
	}
}

// One host fails the wait of a new entry. The healthy one must never see a deletion.
func TestTaintedEntryIsNotDeleted(t *testing.T) {
	t.Parallel()
	w := newWorkspace(t)
	w.UseDevOverrides(t)
	repaired := filepath.Join(t.TempDir(), "repaired")
	agents := startHandlers(t, "entry:k=true", "entry:k=test -e "+repaired)
	healthy := agenttest.Dial(t, agents[0])
	w.Write(t, "main.tf", source+fmt.Sprintf(`
provider "gossip" { address = %q }
variable "value" {}
variable "key" { default = "k" }
resource "gossip_entry" "this" {
  key   = var.key
  value = var.value
  wait  = { timeout = var.value == "v1" ? "1s" : "1m" }
}
`, agents[0].RPCAddr()))

	if out, err := w.Try(t, "apply", "-auto-approve", "-var=value=v1"); err == nil {
		t.Fatalf("the first apply has succeeded:\n%s", out)
	}
	wantNoDeletion := watchDeletion(t, healthy, "k")
	succeeds(t, os.WriteFile(repaired, nil, 0o600))
	for _, arguments := range []string{"-var=value=v2", "-var=value=v3 -replace=gossip_entry.this"} {
		out := w.Run(t, strings.Fields("apply -auto-approve "+arguments)...)
		if !strings.Contains(out, "1 added, 0 changed, 1 destroyed") || strings.Contains(out, "may delete") {
			t.Errorf("%s: the apply printed:\n%s", arguments, out)
		}
	}
	succeeds(t, checkEntry(t, healthy, "k", "v3"))
	wantNoDeletion()

	w.Run(t, "apply", "-auto-approve", "-var=value=v3", "-var=key=other")
	succeeds(t, checkEntry(t, healthy, "k", ""))
	w.Run(t, "destroy", "-auto-approve", "-var=value=v3", "-var=key=other")
	succeeds(t, checkEntry(t, healthy, "other", ""))
}
