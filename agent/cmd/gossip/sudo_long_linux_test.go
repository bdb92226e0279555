//go:build long

package main

import (
	"strings"
	"testing"
)

func TestSudoHandlerExceedsTimeout(t *testing.T) {
	t.Parallel()
	for name, prefix := range map[string]string{"child": "", "ignores SIGTERM": "trap '' TERM;", "own session": "setsid"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := newSudoHost(t, installJob(prefix))
			h.agent("-event-handler=entry:release=sudo ./job")
			h.run("service register", "-name=web", "-port=80")
			h.run("kv put", "release", "v1")
			h.awaitFile("installed", "v1")
			h.run("rollout start", "-service=web", "-timeout=3s", "-drain=0s", "-detach", "release", "v2")
			h.awaitOutput("these processes still run", "kv status", "release")
			h.awaitOutput("these processes still run", "doctor")
			if got := h.run("rollout status", "release"); !strings.Contains(got, "returning") {
				t.Errorf("while the candidate is being installed: %s", got)
			}
			h.write("free", "", 0o644)
			h.awaitOutput("returned", "rollout status", "release")
			h.awaitFile("installed", "v1 v2 v1")
			h.awaitFile("started", "v1: v2:candidate v1:rollback")
		})
	}
}

func TestSudoHandlerSurvivesAgent(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct{ first, second, before, after string }{
		"stopped before": {"2s", "0s", "these processes still run", "these processes still run"},
		"stopped after":  {"0s", "2s", "running", "these processes still run"},
		"not stopped":    {"0s", "0s", "running", "from before the restart of the agent still runs"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			const handler = "-event-handler=entry:release=sudo ./job"
			h := newSudoHost(t, installJob(""))
			first := h.agent(handler, "-handler-timeout="+tt.first)
			h.run("kv put", "release", "v2")
			h.awaitFile("started", "v2:")
			h.awaitOutput(tt.before, "kv status", "release")
			first.Kill()
			h.agent(handler, "-handler-timeout="+tt.second)
			h.run("kv put", "release", "v3")
			h.awaitOutput(tt.after, "kv status", "release")
			h.write("free", "", 0o644)
			h.awaitFile("installed", "v2 v3")
		})
	}
}
