//go:build unix

package provider

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent"
)

// Each failed handler is an error, without its output.
func TestFailedHandlersAreReported(t *testing.T) {
	t.Parallel()
	log := filepath.Join(t.TempDir(), "log")
	w := newWorkspace(t, "TF_LOG_PROVIDER=info", "TF_LOG_PATH="+log)
	w.UseDevOverrides(t)
	const fail = "=tr a-z A-Z; exit 1"
	a := startOnlyHost(t, "n1", func(cfg *agent.Config) {
		cfg.EventHandlers = []string{"user:deploy" + fail, "entry:app/" + fail, "query:release=echo hunter | tr a-z A-Z"}
	})
	const (
		payload = "name = \"deploy\"\npayload_wo = \"hunter\"\npayload_wo_version = 1\n"
		value   = "value_wo = \"hunter\"\nvalue_wo_version = 1\n"
	)
	rows := map[string]struct{ arguments, severity string }{
		"gossip_event.plain":     {"name = \"deploy\"\npayload = sensitive(\"hunter\")", "error"},
		"gossip_event.sensitive": {"name = \"deploy\"\npayload = sensitive(\"hunter\")\nwait = {}", "error"},
		"gossip_event.unhandled": {`name = "other"`, "error"},
		"gossip_event.stream":    {"name = \"other\"\nwait = { timeout = \"0s\" }", ""},
		"gossip_event.secret":    {payload, "error"},
		"gossip_event.wait":      {payload + "wait = {}", "error"},
		"gossip_event.handlers":  {payload + `gate = { query = "release", check_handlers = true }`, "error"},
		"gossip_event.query":     {payload + `gate = { query = "release", check_handlers = false, timeout = "1ms" }`, "error"},
		"gossip_event.gate":      {"name = \"deploy\"\npayload = sensitive(\"hunter\")\n" + `gate = { query = "release", check_handlers = false, timeout = "1ms" }`, "error"},
		"gossip_entry.plain":     {"key = \"app/a\"\nvalue = sensitive(\"hunter\")", "error"},
		"gossip_entry.sensitive": {"key = \"app/e\"\nvalue = sensitive(\"hunter\")\nwait = { timeout = \"5s\" }", "error"},
		"gossip_entry.unhandled": {value + `key = "other"`, ""},
		"gossip_entry.secret":    {value + `key = "app/b"`, "error"},
		"gossip_entry.wait":      {value + "key = \"app/c\"\nwait = { timeout = \"3s\" }", "error"},
		"gossip_entry.rollout":   {value + "key = \"app/d\"\nrollout {\nnames = [\"n1\"]\nno_drain = true\nforce = true\n}", "error"},
	}
	var config strings.Builder
	fmt.Fprintf(&config, "%sprovider \"gossip\" { address = %q }\n", source, a.RPCAddr())
	for address, row := range rows {
		kind, name, _ := strings.Cut(address, ".")
		fmt.Fprintf(&config, "resource %q %q {\n%s\n}\n", kind, name, row.arguments)
	}
	w.Write(t, "main.tf", config.String())
	severities, all := diagnosed(t, w, "-auto-approve")
	t.Log(all)
	for address, row := range rows {
		if severities[address] != row.severity {
			t.Errorf("%s: got %q, want %q", address, severities[address], row.severity)
		}
	}
	for _, file := range []string{log, filepath.Join(w.Dir, "terraform.tfstate")} {
		text, err := os.ReadFile(file)
		if err != nil || strings.Contains(string(text), "HUNTER") {
			t.Errorf("%s has the secret, or cannot be read: %v", file, err)
		}
	}
	if strings.Contains(all, "HUNTER") {
		t.Error("the diagnostics have the secret")
	}
}

// diagnosed applies, and returns the worst severity for each resource address, and all diagnostics.
func diagnosed(t *testing.T, w *workspace, argument string) (map[string]string, string) {
	t.Helper()
	out, _ := w.Try(t, "apply", "-json", argument)
	severities := map[string]string{}
	var all strings.Builder
	for line := range strings.Lines(out) {
		var message struct {
			Type       string
			Hook       struct{ Resource struct{ Addr string } }
			Diagnostic struct{ Severity, Address, Summary, Detail string }
		}
		if err := json.Unmarshal([]byte(line), &message); err != nil {
			t.Fatalf("%v:\n%s", err, out)
		}
		if message.Type == "apply_errored" { // diagnostics of a destroy have no address
			severities[message.Hook.Resource.Addr] = "error"
		}
		if d := message.Diagnostic; d.Severity != "" {
			fmt.Fprintln(&all, d)
			if severities[d.Address] != "error" {
				severities[d.Address] = d.Severity
			}
		}
	}
	return severities, all.String()
}
