//go:build unix

package provider

import (
	"strings"
	"testing"
)

// No resource silently changes what its plan did not show.
func TestUnplannedChanges(t *testing.T) {
	t.Parallel()
	for address, start := range outsideRows {
		t.Run(address, func(t *testing.T) {
			t.Parallel()
			row := start(t)
			kind, _, _ := strings.Cut(address, ".")
			first, second := newCore(t, kind, row.agent), newCore(t, kind, row.agent)
			config := func(arguments string) map[string]block {
				return first.fromJSON("{" + fields(row.common, arguments) + "}")
			}
			changeAfterPlan := func(n int) {
				first.afterPlan = func() {
					first.warnings.Reset()
					row.change(n)
				}
			}
			check := func(step string, c *core, blocks map[string]block, want outcome) {
				t.Helper()
				errs := c.apply(blocks)
				got := outcome{c.warnings.String(), row.object()}
				switch {
				case errs != "":
					got.report = "error"
				case want.report != "" && want.report != "error" && strings.Contains(got.report, want.report):
					got.report = want.report
				}
				if got != want {
					t.Errorf("%s: got %q and the errors %q, want %q", step, got, errs, want)
				}
			}

			first.applies(toCreate, fields(row.common, row.first))
			changeAfterPlan(1)
			check("update", first, config(row.updated), row.update)

			first.succeeds(config(row.updated)["this"]) // this plan shows the change
			check("second creation", second, config(row.second), row.twice)

			changeAfterPlan(2)
			check("destroy", first, nil, row.destroy)
		})
	}
}

func TestEachResourceIsChangedFromOutside(t *testing.T) {
	t.Parallel()
	for kind := range serve(t, newFakeAgent(t, "n1", "")).schemas.ResourceSchemas {
		if outsideRows[kind+".this"] == nil {
			t.Errorf("outsideRows has no row %s.this", kind)
		}
	}
}
