package archtest

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// productSources returns the Go files of the three programs without their tests, by their path in the
// repository.
func productSources(t *testing.T) map[string]string {
	t.Helper()
	repository := os.DirFS("../../..")
	sources := map[string]string{}
	for _, dir := range []string{"agent", "lbsync", "terraform-provider"} {
		err := fs.WalkDir(repository, dir, func(name string, _ fs.DirEntry, err error) error {
			if err != nil || path.Ext(name) != ".go" || strings.HasSuffix(name, "_test.go") {
				return err
			}
			text, err := fs.ReadFile(repository, name)
			sources[name] = string(text)
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return sources
}

// TestOneFunctionReadsStats: a wrong key of api.Stats compiles, so clients use agentstatus.Status.
func TestOneFunctionReadsStats(t *testing.T) {
	t.Parallel()
	for _, rule := range []struct {
		what    string
		pattern string
		allow   []string
	}{
		{"asks an agent for its statistics", `\.Stats\([^)]`, []string{
			"agent/internal/cli/agentcmd/info.go", // prints all
			"agent/internal/simulation/bench",     // measures the request
		}},
		{"looks into the statistics", `(?i)(stats(\(\))?|\.Raw)\[("\w+"\]\[|api\.Stat|"(agent|serf|gossip|view|kv|dns|tags)")`, []string{
			"agent/internal/backend/stats.go",                // writes them
			"agent/internal/cli/statuscmd/doctor_report.go",  // copies two sections
			"agent/internal/simulation/clustertest/agent.go", // for tests of the counters
		}},
	} {
		pattern := regexp.MustCompile(rule.pattern)
		for name, text := range productSources(t) {
			allowed := slices.ContainsFunc(rule.allow, func(allow string) bool { return in(name, allow) })
			if !allowed && !in(name, "agent/x/agentstatus") && pattern.MatchString(text) {
				t.Errorf("%s %s; use package agentstatus", name, rule.what)
			}
		}
	}
}
