//go:build unix

package provider

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

// outcome is what an apply reports for a resource, and its object afterwards. The report is "error",
// a part of the summary of a warning, or "".
type outcome struct{ report, object string }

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

// No resource silently changes what its plan did not show. All rows share each run of Terraform.
func TestChangesFromOutside(t *testing.T) {
	t.Parallel()
	first, second := newWorkspace(t), newWorkspace(t)
	rows := map[string]outsideRow{}
	for address, start := range outsideRows {
		rows[address] = start(t)
	}
	configure := func(w *workspace, arguments func(outsideRow) string) {
		var config strings.Builder
		for address, row := range rows {
			kind, name, _ := strings.Cut(address, ".")
			fmt.Fprintf(&config, "provider \"gossip\" {\nalias = %q\naddress = %q\n}\n", kind+name, row.agent)
			fmt.Fprintf(&config, "resource %q %q {\nprovider = gossip.%s\n%s\n%s\n}\n", kind, name, kind+name, row.common, arguments(row))
		}
		w.UseDevOverrides(t)
		w.Write(t, "main.tf", source+config.String())
	}
	check := func(step string, w *workspace, argument string, want func(outsideRow) outcome) {
		severities, all := diagnosed(t, w, argument)
		t.Logf("%s:\n%s", step, all)
		for address, row := range rows {
			got := outcome{severities[address], row.object()}
			if warning := want(row).report; got.report != "error" && warning != "error" && warning != "" && strings.Contains(all, warning) {
				got.report = warning
			}
			if got != want(row) {
				t.Errorf("%s of %s: got %q, want %q", step, address, got, want(row))
			}
		}
	}
	change := func(n int) {
		for _, row := range rows {
			row.change(n)
		}
	}

	configure(first, func(r outsideRow) string { return r.first })
	first.Run(t, "apply", "-auto-approve")
	configure(first, func(r outsideRow) string { return r.updated })
	first.Run(t, "plan", "-out=plan")
	change(1)
	check("update", first, "plan", func(r outsideRow) outcome { return r.update })

	first.Run(t, "apply", "-auto-approve") // this plan shows the changes
	configure(second, func(r outsideRow) string { return r.second })
	check("second creation", second, "-auto-approve", func(r outsideRow) outcome { return r.twice })

	first.Run(t, "plan", "-destroy", "-out=plan")
	change(2)
	check("destroy", first, "plan", func(r outsideRow) outcome { return r.destroy })
}

func TestEachResourceIsChangedFromOutside(t *testing.T) {
	t.Parallel()
	for kind := range serve(t, newFakeAgent(t, "n1", "")).schemas.ResourceSchemas {
		if outsideRows[kind+".this"] == nil {
			t.Errorf("outsideRows has no row %s.this", kind)
		}
	}
}

// Terraform can plan to destroy a removed resource with its state from before the refresh. A refusal
// must then not repeat forever.
func TestRemovalAfterAChangeFromOutside(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"gossip_entry", "gossip_external_service"} {
		w := newWorkspace(t)
		w.UseDevOverrides(t)
		row := outsideRows[kind+".this"](t)
		empty := source + fmt.Sprintf("provider \"gossip\" { address = %q }\n", row.agent)
		w.Write(t, "main.tf", empty+fmt.Sprintf("resource %q \"this\" {\n%s\n%s\n}\n", kind, row.common, row.first))
		w.Run(t, "apply", "-auto-approve")
		w.Write(t, "main.tf", empty)
		w.Run(t, "plan", "-out=plan")
		row.change(1)
		if out, err := w.Try(t, "apply", "plan"); err == nil {
			t.Errorf("%s was deleted:\n%s", kind, out)
		}
		if out, err := w.Try(t, "apply", "-auto-approve"); err != nil || row.object() != "" {
			t.Errorf("%s was not deleted by a new plan: %v\n%s", kind, err, out)
		}
	}
}
