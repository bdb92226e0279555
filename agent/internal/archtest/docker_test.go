package archtest

import (
	"slices"
	"testing"
)

// TestAgentCannotReachDocker: access to Docker equals root. Only the installer and the watcher of
// containers have it, and each runs in its own process.
func TestAgentCannotReachDocker(t *testing.T) {
	t.Parallel()
	const docker = module + "/internal/system/docker"
	reaches := map[string]bool{}
	for _, p := range packages(t) {
		reaches[p.ImportPath] = slices.Contains(p.Deps, docker)
	}
	for _, name := range []string{module, module + "/internal/node", module + "/client"} {
		if reaches[name] {
			t.Errorf("%s depends on %s", name, docker)
		}
	}
	if !reaches[module+"/internal/containers"] {
		t.Errorf("the watcher does not depend on %s: mend this rule", docker)
	}
}
