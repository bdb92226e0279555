//go:build unix

package programs_test

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/gossip/gossip/agent/agenttest/loopback"
	"github.com/gossip/gossip/examples/internal/harness"
)

// recipe returns the code block of a page in docs/reference/agent that contains the text.
func recipe(t *testing.T, page, text string) string {
	t.Helper()
	return block(t, "reference/agent/"+page, text)
}

// block returns the code block of a page of the manual that contains the text.
func block(t *testing.T, name, text string) string {
	t.Helper()
	page := string(must(os.ReadFile("../docs/" + name + ".md"))(t))
	for _, m := range regexp.MustCompile("(?ms)^```\\w*\n(.*?)^```").FindAllStringSubmatch(page, -1) {
		if strings.Contains(m[1], text) {
			return m[1]
		}
	}
	t.Fatalf("docs/%s.md has no block with %q", name, text)
	return ""
}

func freePort(t *testing.T) string {
	t.Helper()
	return strconv.Itoa(harness.Port(must(loopback.FreeAddr("127.0.0.1"))(t)))
}

// job runs the script of a recipe for a host, and returns its exit code. Its make-report appends the
// name of the host to the file runs, and fails on the host "broken".
func job(ctx context.Context, t *testing.T, s *harness.Stage, script, host string, env ...string) int {
	t.Helper()
	r, err := s.Run(ctx, append(env, "HOST="+host, "PATH="+s.Bin+":"+os.Getenv("PATH")), "/bin/sh", "-c",
		strings.ReplaceAll(script, "make-report", `echo $HOST >>runs; [ $HOST != broken ]`))
	if err != nil {
		t.Error(err)
	}
	t.Logf("%s: %+v", host, r)
	return r.Code
}

func runs(t *testing.T, s *harness.Stage) []string {
	t.Helper()
	return strings.Fields(string(must(os.ReadFile(s.Path("runs")))(t)))
}

func TestRecipeFirstMember(t *testing.T) {
	t.Parallel()
	ctx, s, script := within(t), stage(t), recipe(t, "cron-jobs", "job=cron")
	other := startAgent(ctx, t, s, harness.AgentConfig{Name: "a", Args: []string{"-tag=role=web"}})
	first := startAgent(ctx, t, s, harness.AgentConfig{Name: "b", Args: []string{"-tag=job=cron", "-join=" + other.Gossip}})
	second := startAgent(ctx, t, s, harness.AgentConfig{Name: "c", Args: []string{"-tag=job=cron", "-join=" + first.Gossip}})
	sees(ctx, t, second, "b", "alive")
	round := func() (codes []int) {
		for _, a := range []*harness.Agent{other, first, second} {
			codes = append(codes, min(1, job(ctx, t, s, script, a.Name, "GOSSIP_RPC_ADDR="+a.RPC)))
		}
		return codes
	}
	if codes, got := round(), runs(t, s); !slices.Equal(got, []string{"b"}) || !slices.Equal(codes, []int{0, 0, 0}) {
		t.Fatalf("the job ran on %v with the exit codes %v, want only on b", got, codes)
	}
	first.Kill()
	sees(ctx, t, second, "b", "failed")
	if codes, got := round(), runs(t, s); !slices.Equal(got, []string{"b", "c"}) || !slices.Equal(codes, []int{0, 1, 0}) {
		t.Fatalf("the jobs ran on %v with the exit codes %v, want the second on c, and an error on b", got, codes)
	}
}

func TestRecipeLock(t *testing.T) {
	t.Parallel()
	etcd, etcdctl := need(t, "etcd"), need(t, "etcdctl")
	ctx, s := within(t), stage(t)
	clients, peers := "http://127.0.0.1:"+freePort(t), "http://127.0.0.1:"+freePort(t)
	must(s.Start("etcd", etcd, "--listen-client-urls="+clients, "--advertise-client-urls="+clients,
		"--listen-peer-urls="+peers, "--initial-advertise-peer-urls="+peers, "--initial-cluster=default="+peers))(t)
	env := []string{"ETCDCTL_ENDPOINTS=" + clients, "ETCDCTL_DIAL_TIMEOUT=1m", "ETCDCTL_COMMAND_TIMEOUT=1m"}
	eventually(ctx, t, func() error {
		if r, err := s.Run(ctx, env, etcdctl, "put", "ready", "yes"); err != nil || r.Code != 0 {
			return fmt.Errorf("etcd does not accept writes: %+v, %w", r, err)
		}
		return nil
	})
	// The day must not change during the test.
	script := strings.ReplaceAll(recipe(t, "cron-jobs", "etcdctl lock"), "$(date -u +%F)", "monday")
	if job(ctx, t, s, script, "broken", env...) == 0 {
		t.Error("the script succeeds although the job has failed")
	}
	var hosts sync.WaitGroup
	for _, host := range []string{"a", "b", "c"} {
		hosts.Go(func() {
			if code := job(ctx, t, s, script, host, slices.Clone(env)...); code != 0 {
				t.Errorf("%s: exit code %d", host, code)
			}
		})
	}
	hosts.Wait()
	if got := runs(t, s); len(got) != 2 {
		t.Errorf("the job ran on %v, want on broken and on one other host", got)
	}
}

func TestRecipeGoClient(t *testing.T) {
	t.Parallel()
	ctx, s := within(t), stage(t)
	must(s.Write("main.go", recipe(t, "go-client", "package main")))(t)
	if out, err := exec.CommandContext(ctx, "go", "build", "-o", s.Path("watch"), s.Path("main.go")).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	a := startAgent(ctx, t, s, harness.AgentConfig{Name: "a"})
	watch := must(s.Start("watch", need(t, "env"), "GOSSIP_RPC_ADDR="+a.RPC, s.Path("watch")))(t)
	prints := func(want string) {
		t.Helper()
		eventually(ctx, t, func() error {
			if got := harness.LastLines(watch.Log(), 1); !strings.Contains(got, want) {
				return fmt.Errorf("the last line is %q, want %q", got, want)
			}
			return nil
		})
	}
	prints("[]")
	runGossip(ctx, t, s, a, "service", "register", "-name=web", "-port=8080")
	prints("[" + harness.Host(a.Gossip) + ":8080]")
	runGossip(ctx, t, s, a, "service", "maintenance", "web", "on")
	prints("[]")
	a.Kill()
	prints("not connected")
	startAgent(ctx, t, s, harness.AgentConfig{Name: "b", RPC: a.RPC, Args: []string{"-tag=svc:web=9090"}})
	prints(":9090]")
}

// The commands of the guide run with a file of the test, and with a restart in place of the reload.
func TestHAProxySnippetIsReplaced(t *testing.T) {
	t.Parallel()
	haproxy := need(t, "haproxy")
	ctx, s := within(t), stage(t)
	a := startAgent(ctx, t, s, harness.AgentConfig{Name: "a"})
	startWeb(ctx, t, s, a, "api", "api")
	startWeb(ctx, t, s, a, "orders", "orders")
	must(s.Write("haproxy.cfg", "global\n  zero-warning\n"))(t)

	follow := func(service, port string) int {
		script := strings.NewReplacer(
			"sudo apt install -y haproxy", "", "sudo systemctl reload haproxy", "true", "sudo haproxy", haproxy,
			"sudo ", "", "/etc/haproxy/", "", "api", service, "8080", port,
		).Replace(block(t, "guide/call-a-service", "dns snippet"))
		env := []string{"GOSSIP_RPC_ADDR=" + a.RPC, "PATH=" + s.Bin + ":" + os.Getenv("PATH"), "TMPDIR=" + t.TempDir()}
		return must(s.Run(ctx, env, "/bin/sh", "-c", script))(t).Code
	}
	first, second := freePort(t), freePort(t)
	for _, c := range [][2]string{{"orders", first}, {"orders", second}, {"api", first}, {"api", first}} {
		if code := follow(c[0], c[1]); code != 0 {
			t.Fatalf("%v: exit code %d", c, code)
		}
	}
	if follow("no.label", first) == 0 {
		t.Error("the commands succeed for an invalid service")
	}

	must(s.Start("haproxy", haproxy, "-db", "-f", "haproxy.cfg"))(t)
	awaitOnly(ctx, t, "127.0.0.1:"+first, "api")
	awaitOnly(ctx, t, "127.0.0.1:"+second, "orders")
}
