package archtest

import (
	"slices"
	"testing"
)

// TestAgentKnowsOnlyTheProtocolOfInstalls: the rest of the installer runs as root, in another process.
func TestAgentKnowsOnlyTheProtocolOfInstalls(t *testing.T) {
	t.Parallel()
	const install = module + "/internal/deploy/install"
	for _, p := range packages(t) {
		for _, dep := range p.Deps {
			if p.ImportPath == module && in(dep, install) && dep != install+"/protocol" && dep != install+"/follow" {
				t.Errorf("the agent depends on %s", dep)
			}
		}
		if in(p.ImportPath, install) && p.ImportPath != install+"/compose" && slices.Contains(p.Imports, "go.yaml.in/yaml/v3") {
			t.Errorf("%s reads YAML: only package compose knows the files of Compose", p.ImportPath)
		}
	}
}

func TestPlanOfAnInstallIsPure(t *testing.T) {
	t.Parallel()
	for _, p := range packages(t) {
		for _, name := range []string{"context", "net", "os", "os/exec", "sync"} {
			if p.ImportPath == module+"/internal/deploy/install/plan" && slices.Contains(p.Imports, name) {
				t.Errorf("package plan imports %s: the installer collects the facts", name)
			}
		}
	}
}
