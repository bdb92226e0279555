//go:build unix && long

package provider

import (
	"fmt"
	"strings"
	"testing"
)

// No resource silently changes what its plan did not show. All rows share each run of Terraform.
func TestChangesFromOutside(t *testing.T) {
	t.Parallel()
	first, second := newWorkspace(t), newWorkspace(t)
	rows := map[string]outsideRow{}
	for address, start := range outsideRows {
		rows[address] = start(t)
	}
	configure := func(w *workspace, arguments func(outsideRow) string) {
		w.UseDevOverrides(t)
		w.Write(t, "main.tf", source)
		for address, row := range rows {
			kind, name, _ := strings.Cut(address, ".")
			provider := fmt.Sprintf(`"provider": "gossip.%s"`, kind+name)
			w.Write(t, address+".tf.json", fmt.Sprintf(`{
				"provider": {"gossip": {"alias": %q, "address": %q}},
				"resource": {%q: {%q: {%s}}}
			}`, kind+name, row.agent, kind, name, fields(provider, row.common, arguments(row))))
		}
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

// Terraform can plan to destroy a removed resource with its state from before the refresh. A refusal
// must then not repeat forever.
func TestRemovalAfterAChangeFromOutside(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"gossip_entry", "gossip_external_service"} {
		w := newWorkspace(t)
		w.UseDevOverrides(t)
		row := outsideRows[kind+".this"](t)
		w.Write(t, "main.tf", source+fmt.Sprintf("provider \"gossip\" { address = %q }\n", row.agent))
		w.Write(t, "this.tf.json", fmt.Sprintf(`{"resource": {%q: {"this": {%s}}}}`, kind, fields(row.common, row.first)))
		w.Run(t, "apply", "-auto-approve")
		w.Write(t, "this.tf.json", "{}")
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
