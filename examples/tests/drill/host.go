package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/gossip/gossip/examples/internal/harness"
	"github.com/gossip/gossip/examples/tests/internal/oracle"
)

// commandLimit ends a command, a start or a stop that hangs.
const commandLimit = time.Minute

// host is a machine with an agent. Its files are in the directory with its ID.
type host struct {
	id         string // stays when the name changes
	name, addr string
	lan, wan   string // if sites have equal addresses: its switch, and its address for other sites
	cluster    *cluster
	storage    storage
	web        bool     // it has the service web
	settings   settings // as in its files
	on         bool     // it has power
	bin        string   // the directory with its programs, if they are of the last release
	// arriving is set while the host may still have the entries of another cluster.
	arriving bool

	ns     *namespace
	agent  *harness.Process // nil while the agent is meant to be stopped
	server *harness.Process
	app    *app   // instead of server, in a fleet with deploys
	starts int    // programs started so far; numbers their logs
	boots  int    // how often it got power
	shown  string // the settings in the last step

	stopWatching func()
	polling      sync.Mutex // serializes the polls of the agent, and guards handled
	handled      int        // lines of the handler's file that the oracle has
}

// The handler writes one line for each run: the key, and the value unless it was deleted. Its
// command is the same on all hosts, as it is on a clone.
const handler = `entry:app/=read -r value; echo "$GOSSIP_ENTRY_KEY $value" >>"$HANDLED"`

// webConfig makes nginx a web server that answers with the ID of its host.
const webConfig = nginxPreamble + `master_process off;
pid web.pid;
http {
` + nginxPaths + `    server {
        listen 8080;
        location / { return 200 "%s"; }
    }
}
`

func (d *drill) newAddress() string {
	d.addresses++
	return fmt.Sprint("10.0.0.", 10+d.addresses)
}

// newHost returns a host with an empty disk and no power.
func (d *drill) newHost(c *cluster, id string) *host {
	h := &host{id: id, name: id, addr: d.newAddress(), cluster: c, storage: d.fleet.storage, web: true}
	if h.storage == mixed {
		h.storage = persistent
		if (len(d.hosts)+d.fleet.webs)%2 == 1 {
			h.storage = emptyDir
		}
	}
	if d.fleet.earlier {
		h.bin = d.earlierBin
	}
	d.hosts = append(d.hosts, h)
	return h
}

func (d *drill) newHosts(c *cluster, n int) (hosts []*host) {
	for range n {
		hosts = append(hosts, d.newHost(c, fmt.Sprint("web-", len(d.hosts)+1)))
	}
	return hosts
}

func (d *drill) path(h *host, name string) string { return d.stage.Path(filepath.Join(h.id, name)) }

// write replaces a file of the stage in one step, and returns its path.
func (d *drill) write(name, content string) string {
	path, err := d.stage.Write(name+".new", content)
	d.must(err)
	d.must(os.Chmod(path, 0o600))
	d.must(os.Rename(path, d.stage.Path(name)))
	return d.stage.Path(name)
}

func (d *drill) read(path string) string {
	text, err := os.ReadFile(path)
	d.must(err)
	return string(text)
}

// configure writes the files of a host: the settings s, and the services and handlers that the
// fleet gives it. All other settings keep their defaults.
func (d *drill) configure(h *host, s settings) {
	// In a fleet with invitations, the first host creates the cluster, and the others join it.
	if d.fleet.invited && s.invitation == "" {
		s = d.initCluster(h)
	} else if s.invitation != "" {
		d.joinCluster(h, s)
	}

	// These are the settings that procedures change. If they differ from those printed last, show
	// them in the log of the drill.
	config := d.clusterConfig(h, s)
	if shown := toJSON(config); shown != h.shown {
		h.shown = shown
		d.step(h, "set %s", shown)
	}

	config["data_dir"] = d.path(h, "data")
	if h.storage == noDataDir {
		config["data_dir"] = ""
	}
	config["event_handlers"] = []string{handler}
	if d.fleet.failover {
		d.configureSite(h, config)
	}
	if h.app != nil {
		d.configureDeploys(h, config)
	} else if h.web {
		config["service"] = map[string]any{
			"name":  "web",
			"port":  8080,
			"check": map[string]string{"http": "http://localhost:8080/health", "interval": "5s"},
		}
	}
	d.configureLosses(h, config)
	d.configureAccess(h, config)
	d.write(h.id+"/agent.json", toJSON(config))
	h.settings = s
}

// clusterConfig returns the part of agent.json that follows from s. It leaves out what the
// invitation provides. If the host has a keyring file and its keys change, it also writes that
// file.
func (d *drill) clusterConfig(h *host, s settings) map[string]any {
	config := map[string]any{}
	if s.seeds != s.invitedSeeds {
		config["retry_join"] = json.RawMessage(s.seeds)
	}
	if s.name != "" && s.invitation == "" {
		config["cluster"] = s.name
	}

	if s.keys != "" && s.invitation == "" {
		var keys []string
		d.must(json.Unmarshal([]byte(s.keys), &keys))
		if d.fleet.keyInSettings {
			config["encrypt_key"] = keys[0]
		} else {
			config["keyring_file"] = d.path(h, "keyring")
			if s.keys != h.settings.keys {
				d.write(h.id+"/keyring", s.keys)
				d.step(h, "echo '%s' >keyring", s.keys)
			}
		}
	}

	if s.encryptMode != "" {
		config["encrypt_mode"] = s.encryptMode
	}
	if s.adopt {
		config["kv_conflict"] = "adopt"
	}
	if d.fleet.leaveOnTerminate {
		config["leave_on_terminate"] = true
	}
	return config
}

// program returns the name or path under which a host has a program.
func (h *host) program(name string) string {
	if h.bin != "" && strings.HasPrefix(name, "gossip") {
		return filepath.Join(h.bin, name)
	}
	return name
}

// spawn starts a program on a host. Each start has its own log.
func (d *drill) spawn(h *host, log, program string, args ...string) (p *harness.Process) {
	h.starts++
	d.must(h.ns.do(func() (err error) {
		p, err = d.stage.Start(fmt.Sprintf("%s/%02d-%s", h.id, h.starts, log), h.program(program), args...)
		return err
	}))
	return p
}

// systemProgram returns the path of a program that is not part of gossip.
func (d *drill) systemProgram(name string) string {
	path, err := harness.LookPath(name)
	d.must(err)
	return path
}

// powerOn connects a host, and starts its web server.
func (d *drill) powerOn(h *host) {
	var err error
	h.ns, err = d.network.connect(cmp.Or(h.lan, mainSwitch), h.addr)
	d.must(err)
	if h.wan != "" {
		d.must(d.network.plug(h.ns, "wan", "eth1", h.wan))
	}
	d.must(h.ns.setHostname(h.name))
	h.on = true
	h.boots++

	if h.web && d.fleet.primary {
		d.bootDatabase(h)
	}
	d.step(h, "power on as %s at %s, with %s", h.name, h.addr, h.storage)
	if !h.web {
		return
	}

	// A fleet with deploys has web servers that run releases. The others have a plain nginx.
	if d.fleet.way != "" {
		d.bootApp(h)
		return
	}
	text := strings.ReplaceAll(fmt.Sprintf(webConfig, h.id), "DIR", d.path(h, ""))
	config := d.write(h.id+"/web.conf", text)
	h.server = d.spawn(h, "web", d.systemProgram("nginx"), "-p", d.path(h, ""), "-c", config)
	d.must(d.eventually(func() error {
		_, _, err := h.ns.get(webAddr, "/")
		return err
	}))
}

// boot powers hosts on, and starts their agents with the settings of their clusters.
func (d *drill) boot(hosts ...*host) {
	for _, h := range hosts {
		d.powerOn(h)
		d.configure(h, h.cluster.settings)
	}
	d.start(hosts...)
}

// start starts agents at the same time, and returns when they answer. They need not be ready.
func (d *drill) start(hosts ...*host) {
	for _, h := range hosts {
		d.oracle.Started(h.id, oracle.Member{Cluster: h.cluster.id, Name: h.name, Addr: h.addr, Web: h.web}, time.Now())
		if h.storage != persistent {
			d.wipe(h)
		}
		d.spawnAgent(h)
	}

	for _, h := range hosts {
		err := d.eventually(func() error {
			d.checkRunning(h)
			_, _, err := h.ns.get(httpAddr, "/readyz")
			return err
		})
		if err != nil {
			d.failStuck(h, "does not answer: %v", err)
		}
		d.register(h)
		d.watch(h)
	}
}

func (d *drill) spawnAgent(h *host) {
	d.step(h, "start the agent")
	args := []string{"HANDLED=" + d.path(h, "handled")}
	if h.boots > 1 {
		args = append(args, d.newBoot(h)...)
	}
	if d.fleet.sudo && h.web {
		args = append(args, unprivileged...)
	}
	args = slices.Concat(args, []string{d.stage.Program(h.program("gossip"))}, d.agentCommand(h))
	h.agent = d.spawn(h, "agent", d.systemProgram("env"), args...)
}

func (d *drill) agentCommand(h *host) []string {
	args := []string{"agent"}
	if h.settings.invitation != "" {
		args = append(args, "-config-dir="+d.path(h, configDir))
	}
	return append(args, "-config-file="+d.path(h, "agent.json"))
}

// newBoot returns the prefix of a command that sees the boot ID of a host which has rebooted.
func (d *drill) newBoot(h *host) []string {
	id := d.write(h.id+"/boot_id", fmt.Sprintf("00000000-0000-4000-8000-%012d\n", h.boots))
	return []string{"unshare", "--mount", "sh", "-c", `mount --bind "$0" /proc/sys/kernel/random/boot_id && exec "$@"`, id}
}

// supervise restarts an agent that has exited and asks to be started again. Any other exit ends the
// drill.
func (d *drill) supervise(h *host) {
	if h.agent.Running() {
		return
	}
	last := harness.LastLines(h.agent.Log(), 1)
	if h.agent.Code() != 0 && strings.Contains(last, "start the agent again") {
		d.step(h, "# the agent has exited with %d: %s", h.agent.Code(), last)
		h.stopWatching()
		d.awaitExit(h)
		d.start(h)
		d.recordRemedy("start again")
	}
	d.checkRunning(h)
}

func (d *drill) checkRunning(h *host) {
	if !h.agent.Running() {
		d.failStuck(h, "lost its agent, which exited with %d:\n%s", h.agent.Code(), harness.LastLines(h.agent.Log(), 5))
	}
}

func (d *drill) eventually(condition func() error) error {
	ctx, cancel := context.WithTimeout(context.Background(), commandLimit)
	defer cancel()
	return harness.Eventually(ctx, condition)
}

// wipe empties the data directory of a host whose agent does not run.
func (d *drill) wipe(h *host) {
	d.must(os.RemoveAll(d.path(h, "data")))
	d.oracle.Wiped(h.id)
}

// stop stops agents at the same time, as systemd does. The web servers keep running.
func (d *drill) stop(hosts ...*host) {
	for _, h := range hosts {
		d.checkRunning(h)
		h.stopWatching()
		d.oracle.Stopping(h.id, time.Now())
		d.step(h, "stop the agent with SIGTERM")
		d.must(h.agent.Signal(syscall.SIGTERM))
	}
	for _, h := range hosts {
		d.awaitExit(h)
	}
}

// leave makes an agent leave its cluster and exit. The web server keeps running.
func (d *drill) leave(h *host) {
	h.stopWatching()
	d.gossip(h, "leave")
	d.awaitExit(h)
}

// awaitExit waits until the agent of a host has exited, and reports that to the oracle.
func (d *drill) awaitExit(h *host) {
	select {
	case <-h.agent.Done():
	case <-time.After(commandLimit):
		d.failStuck(h, "has an agent that does not exit")
	}
	h.agent = nil
	d.judgeHandler(h)
	d.oracle.Stopped(h.id, time.Now())
}

// restart restarts agents at the same time, with the settings of their clusters.
func (d *drill) restart(hosts ...*host) {
	d.stop(hosts...)
	for _, h := range hosts {
		d.configure(h, h.cluster.settings)
	}
	d.start(hosts...)
}

// powerOff cuts the power of hosts. If an agent still runs, its host counts as broken.
func (d *drill) powerOff(hosts ...*host) {
	for _, h := range hosts {
		d.step(h, "power off")
		// Report the runs of the entry handler so far, and then the loss, before the power goes.
		// The oracle then excuses the requests that will fail.
		if h.agent != nil {
			h.stopWatching()
			d.judgeHandler(h)
			d.oracle.Broke(h.id, time.Now())
		}

		d.must(h.ns.disconnect())
		h.on = false
		if h.server != nil {
			h.server.Kill()
		}
		if h.agent != nil {
			h.agent.Kill()
			// The handler may have run since the report above. Report the loss again, so that the
			// oracle allows the agent to repeat these runs, too.
			d.judgeHandler(h)
			d.oracle.Broke(h.id, time.Now())
			d.awaitExit(h)
		}
	}
}

// run runs a program of gossip on a host, without a step.
func (d *drill) run(h *host, env []string, program string, args ...string) (r harness.Result) {
	ctx, cancel := context.WithTimeout(context.Background(), commandLimit)
	defer cancel()
	err := h.ns.do(func() (err error) {
		r, err = d.stage.Run(ctx, slices.Concat(d.operatorEnv(), env), h.program(program), args...)
		return err
	})
	if ctx.Err() != nil {
		d.failStuck(h, "has a command that hangs: %v", err)
	}
	d.must(err)
	return r
}

// try runs a command of gossip as a step. The command may fail.
func (d *drill) try(h *host, args ...string) harness.Result {
	d.step(h, "gossip %s", strings.Join(args, " "))
	r := d.run(h, nil, "gossip", args...)
	if r.Code != 0 {
		d.step(h, "# exit code %d: %s", r.Code, harness.LastLines(r.Stdout+r.Stderr, 4))
	}
	return r
}

// gossip runs a command of gossip that has to succeed, and returns its output.
func (d *drill) gossip(h *host, args ...string) string {
	r := d.try(h, args...)
	if r.Code != 0 {
		d.failStuck(h, "cannot run `gossip %s`", strings.Join(args, " "))
	}
	return r.Stdout
}
