//go:build linux

package bench

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/gossip/gossip/agent/internal/deploy/install"
	"github.com/gossip/gossip/agent/internal/deploy/install/protocol"
	"github.com/gossip/gossip/agent/internal/simulation/netns"
)

const (
	hostsScript  = ".ci/hosts"
	observedHost = "web-1"

	idleProject = `services:
  web: &app
    image: idle:${RELEASE}
    command: [/busybox, sleep, 1d]
    network_mode: none
    restart: unless-stopped
    stop_grace_period: 0s
  worker: *app
`
)

// systemHost is a host of hostsScript, with systemd and Docker.
type systemHost struct {
	*bench
	cgroup, root string // the paths of its control group and of its root directory, from outside
}

// testObserving measures what it costs a host that installers observe idle services: ten Compose
// projects and one systemd unit. This process takes the place of the agent.
func (b *bench) testObserving() error {
	if os.Geteuid() != 0 {
		return netns.ErrNotAllowed
	}
	h, stop, err := b.bootHost()
	if err != nil {
		return err
	}
	defer stop()

	var specs []install.Spec
	for i := range 10 {
		name := fmt.Sprint("idle", i)
		specs = append(specs, install.Spec{Service: name, Compose: "/srv/" + name + "/compose.yaml"})
	}
	specs = append(specs, install.Spec{Service: "unit", Program: "/srv/install", Units: []string{"web.service"}})
	if err := h.install(specs); err != nil {
		return err
	}

	b.sleep(2 * settleTime) // the host is still busy after the installs
	base, err := h.idleShare()
	if err != nil {
		return err
	}
	b.add("share of a core, the host without observing", "%", noTarget, base)
	return errors.Join(
		h.observe("one service", specs[:1], base),
		h.observe("each of 10", specs[:10], base),
		h.observe("a unit", specs[10:], base))
}

// bootHost starts the hosts of hostsScript, and returns observedHost when it has booted. stop shuts
// the hosts down by closing the input of the script.
func (b *bench) bootHost() (h systemHost, stop func(), err error) {
	up := exec.Command(hostsScript, "up", b.dir)
	up.Stderr = os.Stderr
	stdin, inErr := up.StdinPipe()
	out, outErr := up.StdoutPipe()
	packageErr := os.WriteFile(filepath.Join(b.dir, "empty.deb"), nil, 0o600) // the script requires a package
	if err := errors.Join(inErr, outErr, packageErr); err != nil {
		return h, nil, err
	}
	if err := up.Start(); err != nil {
		return h, nil, err
	}
	stop = func() {
		_ = stdin.Close()
		_ = up.Wait()
	}

	// The script prints a line when the hosts are up. A host's files are reachable through the
	// /proc entry of its systemd.
	h = systemHost{bench: b, cgroup: filepath.Join(b.dir, ".cgroup", observedHost)}
	if bufio.NewScanner(out).Scan() {
		for _, pid := range h.processes("init.scope") {
			if name, _ := os.ReadFile("/proc/" + pid + "/comm"); string(name) == "systemd\n" {
				h.root = "/proc/" + pid + "/root"
				return h, stop, nil
			}
		}
	}
	stop()
	return h, nil, errors.New("the host did not boot")
}

// processes returns the IDs of the processes in the control groups that match a pattern.
func (h systemHost) processes(pattern string) (pids []string) {
	lists, _ := filepath.Glob(filepath.Join(h.cgroup, pattern, "cgroup.procs"))
	for _, list := range lists {
		text, _ := os.ReadFile(list)
		pids = append(pids, strings.Fields(string(text))...)
	}
	return pids
}

func (h systemHost) shell(script string) (string, error) {
	cmd := exec.CommandContext(h.ctx, hostsScript, "on", h.dir, observedHost, "sudo sh -e")
	cmd.Stdin = strings.NewReader(script)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	return string(out), err
}

// install sets up the host with gossip, and with the files and installer units of each service.
// Then it lets each installer install the release v1.
func (h systemHost) install(specs []install.Spec) error {
	program, err := os.ReadFile(h.set.gossip)
	// write creates a file on the host, and collects errors in err.
	write := func(path, text string, mode os.FileMode) {
		err = errors.Join(err,
			os.MkdirAll(filepath.Dir(h.root+path), 0o755),
			os.WriteFile(h.root+path, []byte(text), mode))
	}

	write("/usr/bin/gossip", string(program), 0o755)
	units := "docker"
	for _, s := range specs {
		units += " " + install.SocketUnit(s.Service)
		if len(s.Units) > 0 {
			write(s.Program, "#!/bin/sh\nsystemctl restart "+s.Units[0]+"\n", 0o755)
		} else {
			write(s.Compose, idleProject, 0o644)
		}
		write("/etc/systemd/system/"+install.SocketUnit(s.Service), s.SocketText(), 0o644)
		write("/etc/systemd/system/"+install.ServerUnit(s.Service), s.ServerText("/usr/bin/gossip"), 0o644)
	}
	if err != nil {
		return err
	}

	version, err := h.shell("useradd --system " + install.User +
		"; systemctl daemon-reload; systemctl stop haproxy; systemctl start " + units +
		"; docker --version; tar -cC /bin busybox | docker import - idle:v1")
	if err != nil {
		return err
	}
	h.note("Docker %s.", versionPattern.FindString(version))

	return inParallel(specs, func(s install.Spec) error {
		order := protocol.Order{Purpose: protocol.ForDeploy, Rollout: "bench"}
		return protocol.Request(h.ctx, h.root+protocol.SocketPath(s.Service), order, []byte("v1"))
	})
}

// idleShare returns the percentage of a core that all processes of the host use.
func (h systemHost) idleShare() (float64, error) {
	h.sleep(5 * time.Second)
	before, first := numberAfter(h.cgroup+"/cpu.stat", "usage_usec")
	h.sleep(h.set.idle)
	after, second := numberAfter(h.cgroup+"/cpu.stat", "usage_usec")
	return 100 * (after - before) / float64(h.set.idle.Microseconds()), errors.Join(first, second)
}

// observe lets the installers of some services observe them, and adds rows for the processor time,
// journal lines and memory that this costs. base is the percentage of a core that the host uses
// without observing.
func (h systemHost) observe(label string, specs []install.Spec, base float64) error {
	// Keep a watch open on each installer. The first problem becomes the cause of ctx.
	var watches sync.WaitGroup
	defer watches.Wait()
	ctx, fail := context.WithCancelCause(h.ctx)
	defer fail(nil)
	for _, s := range specs {
		conn, err := net.Dial("unix", h.root+protocol.SocketPath(s.Service))
		if err != nil {
			return err
		}
		watches.Go(func() {
			err := protocol.Watch(ctx, conn, func(r protocol.Report) bool {
				if r.Observed == nil || len(r.Observed.Differences) > 0 {
					fail(fmt.Errorf("%s does not run: %+v", s.Service, r.Observed))
				}
				return true
			})
			fail(err)
		})
	}

	share, err := h.idleShare()
	journal := fmt.Sprintf("journalctl --quiet --since -%.0fs _PID=1 + _TRANSPORT=stdout", h.set.idle.Seconds())
	log, logErr := h.shell(journal)
	if err := errors.Join(err, logErr, context.Cause(ctx)); err != nil {
		return err
	}
	h.add("share of a core, "+label, "%", atMost(0.2), (share-base)/float64(len(specs)))
	h.increase(gossip, "lines in the journal", atMost(0), float64(strings.Count(log, "\n")))

	pids := h.processes("system.slice/*/gossip-install-*@*")
	if len(pids) != len(specs) {
		return fmt.Errorf("%d processes observe %d services", len(pids), len(specs))
	}
	return inTurn(pids, func(pid string) error {
		kib, err := numberAfter("/proc/"+pid+"/status", "RssAnon:")
		h.add("memory not from files, "+label, "MiB", atMost(6), kib/1024)
		return err
	})
}

// numberAfter returns the number that follows the first occurrence of name in a file.
func numberAfter(file, name string) (v float64, err error) {
	text, err := os.ReadFile(file)
	if err == nil {
		_, after, _ := strings.Cut(string(text), name)
		_, err = fmt.Sscan(after, &v)
	}
	return v, err
}
