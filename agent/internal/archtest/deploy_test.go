package archtest

import (
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"testing"
)

// TestOneDoorForDeploys: discovery is the product, and deploys are an add-on. A reader of the one
// must not need the other, and the agent must build without that folder after a few edits.
func TestOneDoorForDeploys(t *testing.T) {
	t.Parallel()
	const deploy = module + "/internal/deploy"
	const door = "internal/node/deploy.go"
	// The client is part of gossip-lbsync and of the provider, so it takes only small packages.
	forClient := []string{"bundle", "install/protocol", "rollout/force", "rollout/kind", "rollout/outage", "rollout/running"}
	allowed := func(file, imp string) bool {
		dir := path.Dir(file)
		isCommand := in(dir, "internal/cli") && strings.HasSuffix(dir, "cmd")
		isRoute := dir == "internal/frontend/rpc" || dir == "internal/frontend/webapi"
		if dir == "client" {
			return slices.Contains(forClient, strings.TrimPrefix(imp, deploy+"/"))
		}
		return file == door || isCommand || isRoute || in(dir, "internal/deploy") || in(dir, "internal/simulation")
	}

	// Reading the files also covers those for other systems.
	connected := false
	err := fs.WalkDir(os.DirFS("../.."), ".", func(file string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(file, ".go") || strings.HasSuffix(file, "_test.go") {
			return err
		}
		parsed, err := parser.ParseFile(token.NewFileSet(), "../../"+file, nil, parser.ImportsOnly)
		if err != nil {
			return err
		}
		for _, spec := range parsed.Imports {
			imp := strings.Trim(spec.Path.Value, `"`)
			connected = connected || (file == door && imp == deploy)
			if in(imp, deploy) && !allowed(file, imp) {
				t.Errorf("%s imports %s: discovery must not need deploys; "+
					"use backend.Deploys, setup.Releases, or a function of %s", file, imp, door)
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if !connected {
		t.Errorf("%s does not import package deploy: mend this rule", door)
	}
}
