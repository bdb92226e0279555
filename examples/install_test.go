//go:build unix && testall

package examples_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/gossip/gossip/examples/internal/harness"
)

// TestInstall runs the "go install" commands of the manual for the last commit, outside the
// checkout, and uses the programs.
func TestInstall(t *testing.T) {
	t.Parallel()
	need(t, "haproxy")
	need(t, "terraform", "tofu")
	ctx, s := within(t), stage(t)
	s.Bin = t.TempDir()
	commit := lastCommit(t)
	for _, command := range shellCommands(string(must(os.ReadFile("../docs/install.md"))(t))) {
		if target, ok := strings.CutPrefix(command, "go install "); ok {
			goOutside(t, s, "install", strings.Replace(target, "@main", "@"+commit, 1))
		}
	}
	for _, program := range []string{"gossip", "gossip-lbsync", "terraform-provider-gossip"} {
		out := must(s.Run(ctx, nil, program, "version"))(t).Stdout
		if !strings.Contains(out, "Commit: "+commit) && !strings.Contains(out, "(commit "+commit) {
			t.Errorf("%s version does not name the commit %s:\n%s", program, commit, out)
		}
	}

	page, _ := webServer(t, "127.0.0.1", "web-1")
	agent := startAgent(ctx, t, s, harness.AgentConfig{Name: "web-1", Args: []string{
		fmt.Sprint("-tag=svc:web=", harness.Port(page)), "-event-handler=user:deploy=cat >deployed",
	}})
	eventually(ctx, t, func() error {
		if got := dig(ctx, t, s, agent, "web.service.gossip", "A"); !slices.Equal(got, []string{"127.0.0.1"}) {
			return fmt.Errorf("DNS returns %v", got)
		}
		return nil
	})

	balancer := must(s.StartBalancer(ctx, agent))(t)
	if err := harness.Answers(ctx, balancer.Addr, "hello from web-1"); err != nil {
		t.Fatal(err)
	}
	if backend := string(must(os.ReadFile(balancer.Backend))(t)); !strings.Contains(backend, page) {
		t.Errorf("HAProxy's file has no server %s:\n%s", page, backend)
	}

	terraform := must(s.Terraform(fmt.Sprintf(`
terraform {
  required_providers {
    gossip = { source = "gossip/gossip" }
  }
}
provider "gossip" { address = %q }
resource "gossip_event" "deploy" {
  name    = "deploy"
  payload = "v42"
  wait    = {}
}
`, agent.RPC)))(t)
	for _, args := range []string{"init", "plan -out=plan", "apply plan"} {
		must(terraform.Must(ctx, strings.Fields(args)...))(t)
	}
	if got := string(must(os.ReadFile(s.Path("deployed")))(t)); got != "v42\n" {
		t.Errorf("the handler received %q, want v42", got)
	}
}

// TestInstallClient uses the Go client from a module outside the checkout.
func TestInstallClient(t *testing.T) {
	t.Parallel()
	const module = "github.com/gossip/gossip"
	s := stage(t)
	must(s.Write("main.go", "package main\n\nimport _ \""+module+"/agent/client\"\n\nfunc main() {}\n"))(t)
	goOutside(t, s, "mod", "init", "example.com/user")
	goOutside(t, s, "get", module+"/agent/client@"+lastCommit(t))
	goOutside(t, s, "build")
	if list := goOutside(t, s, "list", "-m", "all"); !strings.Contains(list, module+"/dnsserver v") {
		t.Errorf("go list -m all does not list dnsserver:\n%s", list)
	}
}

func lastCommit(t *testing.T) string {
	t.Helper()
	return string(must(exec.CommandContext(t.Context(), "git", "rev-parse", "HEAD").Output())(t)[:12])
}

// goOutside runs go in the stage's directory. It fetches this repository from a local git URL.
func goOutside(t *testing.T, s *harness.Stage, args ...string) string {
	t.Helper()
	alone := must(filepath.Abs("../.ci/alone"))(t)
	r := must(s.Run(within(t), []string{"GOBIN=" + s.Bin}, alone, append([]string{"go"}, args...)...))(t)
	if r.Code != 0 {
		t.Fatalf("go %s: exit code %d\n%s", strings.Join(args, " "), r.Code, r.Stderr)
	}
	return r.Stdout
}
