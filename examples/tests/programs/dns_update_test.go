//go:build unix

package programs_test

import "testing"

// TestExampleUpdate runs the example as its README says.
func TestExampleUpdate(t *testing.T) {
	t.Parallel()
	for server, program := range map[string]string{"bind": "named", "knot": "knotd"} {
		t.Run(server, func(t *testing.T) {
			t.Parallel()
			need(t, program)
			runExample(t, "dns-update", server, "web.service.svc.example.com")
		})
	}
}
