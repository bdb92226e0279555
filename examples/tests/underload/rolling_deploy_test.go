//go:build linux

package underload_test

import (
	"bytes"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/gossip/gossip/examples/tests/internal/fleet"
)

// TestRollingDeployAsItsReadmeShows uses the configuration and the handler of the README.
func TestRollingDeployAsItsReadmeShows(t *testing.T) {
	t.Parallel()
	need(t, "terraform", "tofu")
	ctx, s := within(t), stage(t)
	const module = "../modules/rolling-deploy"
	readme := must(os.ReadFile(module + "/README.md"))(t)
	readme = readme[bytes.Index(readme, []byte("This module deploys")):] // the example before it recommends gossip_entry
	block := func(language string) string {
		return string(regexp.MustCompile("(?s)```" + language + "\n(.*?)```").FindSubmatch(readme)[1])
	}
	waves := map[string]string{"web-1": "canary", "web-2": "half", "web-3": "rest", "web-4": "forgotten"}
	f := startFleet(ctx, t, s, fleet.Config{Hosts: len(waves), HAProxy: true, Nginx: true, Args: func(h *fleet.Host) []string {
		onHost := strings.NewReplacer(
			"/srv/app", s.Path(h.Name), "/usr/local/bin/deploy", "sh "+s.Path(h.Name+"/deploy"), `"canary"`, `"`+waves[h.Name]+`"`,
			"gossip service update web", h.CLI+" service update web -check-timeout 10s", "install-the-release", h.Install,
		).Replace
		must(s.Write(h.Name+"/deploy", onHost(block("sh"))))(t)
		return []string{"-config-file=" + must(s.Write(h.Name+"/deploy.json", onHost(block("json"))))(t)}
	}})
	tf := must(s.Terraform(regexp.MustCompile(`source = .*`).ReplaceAllString(block("hcl"), "source = \"./module\"\nhealthy_for = \"1s\"") + `
terraform {
  required_providers {
    gossip = { source = "gossip/gossip" }
  }
}
provider "gossip" { address = "` + f.LB.RPC + `" }`))(t)
	if err := os.CopyFS(tf.Dir+"/module", os.DirFS(module)); err != nil {
		t.Fatal(err)
	}
	must(tf.Must(ctx, "init"))(t)
	load := f.StartLoad(ctx, 500)
	defer load.Stop()
	apply := func(release string, code int, want string) {
		t.Helper()
		r := must(tf.Run(ctx, "apply", "-auto-approve", "-var=release="+release))(t)
		if t.Log(r.Stderr); r.Code != code || !strings.Contains(strings.Join(strings.Fields(r.Stdout+r.Stderr), " "), want) {
			t.Fatalf("exit code %d, want %d and the text %q:\n%s", r.Code, code, want, r.Stdout)
		}
	}

	apply("v2", 1, "in no wave, and do not get the release: web-4.")
	allWaves := `module "deploy" { waves = ["canary", "half", "rest", "forgotten"] }`
	if err := os.WriteFile(tf.Dir+"/override.tf", []byte(allWaves), 0o600); err != nil {
		t.Fatal(err)
	}
	apply("v2", 0, "4 added")
	must(tf.Must(ctx, "plan", "-detailed-exitcode", "-var=release=v2"))(t)
	apply(fleet.Answers500, 1, "web-1: the handler failed")
	// The provider omits the output of handlers, so the cause is only in the log of the agent.
	cause := regexp.MustCompile(`Output of script .*500 Internal Server Error`)
	eventually(ctx, t, func() error {
		if log := f.Hosts[0].Log(); !cause.MatchString(log) {
			return fmt.Errorf("the log of web-1 does not match %q:\n%s", cause, log)
		}
		return nil
	})

	result := load.Stop()
	if t.Logf("%d requests: %v", result.Requests, result.Answers); result.Err() != nil {
		t.Error(result.Err())
	}
	for i, want := range [][]string{{"v1", "v2", fleet.Answers500}, {"v1", "v2"}, {"v1", "v2"}, {"v1", "v2"}} {
		if got := f.Hosts[i].Releases(); !slices.Equal(got, want) {
			t.Errorf("%s has run %v, want %v", f.Hosts[i].Name, got, want)
		}
	}
}
