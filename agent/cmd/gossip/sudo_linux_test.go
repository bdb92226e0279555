package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/agenttest/loopback"
	"github.com/gossip/gossip/agent/internal/simulation/harness"
)

// sudoHost runs gossip as the user nobody, who may use sudo in a mount namespace of the process.
type sudoHost struct {
	t        *testing.T
	dir, rpc string
}

// newSudoHost returns a host with the script ./job. The script must end when ./job is gone.
func newSudoHost(t *testing.T, job string) *sudoHost {
	t.Helper()
	if testing.Short() {
		t.Skip("starts sudo")
	}
	if _, err := exec.LookPath("sudo"); err != nil || os.Getuid() != 0 || exec.Command("unshare", "--mount", "true").Run() != nil {
		t.Skip("it needs sudo, and root for a mount namespace")
	}
	h := &sudoHost{t: t, dir: t.TempDir(), rpc: loopback.Addr(t)}
	h.write("job", "#!/bin/sh\n"+job, 0o755)
	h.write("sudoers", "Defaults !fqdn, !syslog, env_keep += \"GOSSIP_*\"\nnobody ALL=NOPASSWD: "+h.dir+"/job\n", 0o440)
	if r := runProgram(t, "sh", "-c", `cp "$(command -v gossip)" "$0" && chmod 755 "$0/.." "$0/gossip" && chown nobody "$0"`, h.dir); r.code != 0 {
		t.Fatalf("%+v", r)
	}
	return h
}

func (h *sudoHost) write(name, content string, mode os.FileMode) {
	h.t.Helper()
	if err := os.WriteFile(filepath.Join(h.dir, name), []byte(content), mode); err != nil {
		h.t.Fatal(err)
	}
}

func (h *sudoHost) read(name string) string {
	content, _ := os.ReadFile(filepath.Join(h.dir, name)) // callers wait for it
	return strings.Join(strings.Fields(string(content)), " ")
}

func (h *sudoHost) start(args ...string) *harness.Process {
	h.t.Helper()
	const script = `mount --bind sudoers /etc/sudoers && exec setsid setpriv --reuid=nobody --regid="$(id -g nobody)" --clear-groups ./gossip "$@"`
	r := harness.Run(h.t, programIn(h.dir, os.Environ(), "unshare", append([]string{"--mount", "sh", "-c", script, "sh"}, args...)...))
	h.t.Cleanup(func() { _ = os.Remove(filepath.Join(h.dir, "job")) }) // before the process is killed
	return r
}

func (h *sudoHost) agent(args ...string) *harness.Process {
	h.t.Helper()
	r := h.start(append([]string{"agent", "-node=a", "-bind=127.0.0.1:0", "-dns-addr=", "-http-addr=", "-rpc-addr=" + h.rpc, "-data-dir=data"}, args...)...)
	h.awaitOutput("alive", "members")
	return r
}

// run runs a command, given as its words, with its options and arguments.
func (h *sudoHost) run(command string, args ...string) string {
	r := runProgram(h.t, "gossip", append(append(strings.Fields(command), "-rpc-addr="+h.rpc), args...)...)
	return r.stdout + r.stderr
}

func (h *sudoHost) await(want string, get func() string) {
	h.t.Helper()
	var got string
	if err := harness.Until(want, func() bool { got = get(); return strings.Contains(got, want) }); err != nil {
		h.t.Fatalf("%v; got %s", err, got)
	}
}

func (h *sudoHost) awaitOutput(want, command string, args ...string) {
	h.t.Helper()
	h.await(want, func() string { return h.run(command, args...) })
}

func (h *sudoHost) awaitFile(name, want string) {
	h.t.Helper()
	if h.await(want, func() string { return h.read(name) }); h.read(name) != want {
		h.t.Fatalf("%s has %q, want %q", name, h.read(name), want)
	}
}

// installJob appends its value to ./installed. With v2, it does that in a child that waits for ./free.
func installJob(prefix string) string {
	return `value=$(cat)
echo "$value:$GOSSIP_ROLLOUT" >>started
[ "$value" = v2 ] || { echo "$value" >>installed; exit; }
` + prefix + ` sh -c 'until [ -e free ] || [ ! -e job ]; do sleep 0.02; done; echo v2 >>installed'
exit`
}

const trappingJob = `trap 'echo TERM >signal; exit' TERM
echo yes >started
while [ -e job ]; do sleep 0.02; done`

func TestSudoJobOfKilledUpdate(t *testing.T) {
	t.Parallel()
	h := newSudoHost(t, trappingJob)
	h.agent()
	h.run("service register", "-name=web", "-port=80")
	update := h.start("service", "update", "-rpc-addr="+h.rpc, "-min-healthy=0", "-drain=0s", "web", "--", "sudo", "./job")
	h.awaitFile("started", "yes")
	if err := update.Signal(os.Kill); err != nil {
		t.Fatal(err)
	}
	h.awaitFile("signal", "TERM")
}

func TestSudoCheckExceedsTimeout(t *testing.T) {
	t.Parallel()
	h := newSudoHost(t, trappingJob)
	h.write("web.json", `{"service": {"name": "web", "check": {"args": ["sudo", "./job"], "interval": "1s", "timeout": "1s"}}}`, 0o644)
	h.agent("-config-file=web.json")
	h.awaitFile("signal", "TERM")
}
