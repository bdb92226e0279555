//go:build unix && long

package programs_test

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/gossip/gossip/examples/internal/harness"
)

const (
	module = "github.com/gossip/gossip"
	tagged = "0.99.0" // the number of the last commit in the clone
)

// TestInstall tags the last commit in a clone. Then it runs the "go install" commands of the manual,
// outside the checkout, and uses the programs.
func TestInstall(t *testing.T) {
	t.Parallel()
	need(t, "haproxy")
	need(t, "terraform", "tofu")
	s := stage(t)
	s.Bin = t.TempDir()
	origin := taggedClone(t)
	for _, command := range shellCommands(string(must(os.ReadFile("../docs/reference/install.md"))(t))) {
		if target, ok := strings.CutPrefix(command, "go install "); ok {
			program, _, _ := strings.Cut(target, "@")
			origin.goOutside(t, s, "install", program+"@latest")
		}
	}
	for _, program := range []string{"gossip", "gossip-lbsync", "terraform-provider-gossip"} {
		if out := must(s.Run(within(t), nil, program, "version"))(t).Stdout; !strings.HasPrefix(out, program+" v"+tagged+"\n") {
			t.Errorf("%s version does not print v%s:\n%s", program, tagged, out)
		}
	}
	t.Run("one agent", func(t *testing.T) { tryOneAgent(t, s) })
	t.Run("client", func(t *testing.T) { useClient(t, origin) })
	t.Run("untagged", func(t *testing.T) {
		s := stage(t)
		s.Bin = t.TempDir()
		origin.goOutside(t, s, "install", module+"/agent/cmd/gossip@main")
		out := must(s.Run(within(t), nil, "gossip", "version"))(t).Stdout
		if !strings.HasPrefix(out, "gossip v0.100.0-dev\n") || !strings.Contains(out, "Commit: "+origin.run("git rev-parse HEAD")[:12]) {
			t.Errorf("want v0.100.0-dev and the commit:\n%s", out)
		}
	})

	ctx := within(t) // without the time of the builds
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

// tryOneAgent runs the page's agent and its lookup. They have the default ports, so they get their own network.
func tryOneAgent(t *testing.T, s *harness.Stage) {
	unshare := need(t, "unshare")
	need(t, "dig")
	page := string(must(os.ReadFile("../docs/reference/install.md"))(t))
	agent := regexp.MustCompile(`(?m)^gossip agent .*$`).FindString(page)
	lookup := regexp.MustCompile(`(?m)^\$ (dig .*)\n(.*\n)`).FindStringSubmatch(page)
	if agent == "" || lookup == nil {
		t.Fatal("the page starts no agent, or asks none")
	}

	script := fmt.Sprintf(`ip link set lo up; %s >&2 &
		until %s | grep node.gossip; do kill -0 $!; sleep 0.1; done`, agent, lookup[1])
	r := must(s.Run(within(t), []string{"PATH=" + s.Bin + ":" + os.Getenv("PATH")},
		unshare, "--map-root-user", "--net", "--pid", "--fork", "--kill-child", "sh", "-ec", script))(t)
	if r.Stdout != lookup[2] {
		t.Errorf("got %q, want %q\n%s", r.Stdout, lookup[2], r.Stderr)
	}
}

// useClient uses the Go client from a module outside the checkout.
func useClient(t *testing.T, origin clone) {
	s := stage(t)
	must(s.Write("main.go", "package main\n\nimport _ \""+module+"/agent/client\"\n\nfunc main() {}\n"))(t)
	origin.goOutside(t, s, "mod", "init", "example.com/user")
	origin.goOutside(t, s, "get", module+"/agent/client@v"+tagged)
	origin.goOutside(t, s, "build")
	if list := origin.goOutside(t, s, "list", "-m", "all"); !strings.Contains(list, module+"/dnsserver v") {
		t.Errorf("go list -m all does not list dnsserver:\n%s", list)
	}
}

// clone is a copy of this repository that go fetches.
type clone struct {
	repository
	env []string
}

// taggedClone returns a clone in which the last commit is a release, and main is one commit further.
func taggedClone(t *testing.T) clone {
	t.Helper()
	r := repository{t, t.TempDir()}
	r.run(`git clone --shared --no-tags "$SOURCE" .
		echo "` + tagged + ` $(git rev-parse HEAD)" >>.ci/releases
		echo 0.100.0-dev >agent/x/buildinfo/VERSION
		git commit -am next
		make tags`)
	// Go remembers tags, so these must not reach the user's module cache. That cache serves as a proxy.
	settings := strings.Fields(string(must(exec.CommandContext(t.Context(), "go", "env", "GOMODCACHE", "GOPROXY").Output())(t)))
	downloads, cache := filepath.Join(settings[0], "cache", "download"), t.TempDir()
	err := os.CopyFS(filepath.Join(cache, "cache", "download", "sumdb"), os.DirFS(filepath.Join(downloads, "sumdb")))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		t.Fatal(err)
	}
	return clone{r, []string{
		"GOMODCACHE=" + cache, "GOFLAGS=-modcacherw " + os.Getenv("GOFLAGS"), "GOPROXY=file://" + downloads + "," + settings[1],
	}}
}

// goOutside runs go in the stage's directory.
func (c clone) goOutside(t *testing.T, s *harness.Stage, args ...string) string {
	t.Helper()
	alone := filepath.Join(c.dir, ".ci", "alone")
	r := must(s.Run(within(t), append([]string{"GOBIN=" + s.Bin}, c.env...), alone, append([]string{"go"}, args...)...))(t)
	if r.Code != 0 {
		t.Fatalf("go %s: exit code %d\n%s", strings.Join(args, " "), r.Code, r.Stderr)
	}
	return r.Stdout
}
