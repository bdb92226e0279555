package compat

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

// containerFile has the container with labels that serveDocker shows, as Docker inspects it.
const containerFile = "run/container"

// runContainer starts a container that publishes the service cache on a port that Docker has chosen.
// Its process does nothing: the test serves that port.
func (h *installerHost) runContainer() (kill func()) {
	process, kill := daemon(h.t, h.dir, "env", "sleep", "600")
	write(h.t, h.dir, containerFile+".new", encode(h.t, object{
		"Id": "cache", "Name": "/cache-1", "Image": "build-1",
		"State":           object{"Status": "running", "Pid": process.Pid(), "StartedAt": time.Now()},
		"Config":          object{"Labels": containerLabels},
		"HostConfig":      object{"PortBindings": object{"80/tcp": []object{{"HostIp": "", "HostPort": ""}}}},
		"NetworkSettings": object{"Ports": object{"80/tcp": []object{{"HostIp": "0.0.0.0", "HostPort": "19005"}}}},
	}))
	must(h.t, os.Rename(filepath.Join(h.dir, containerFile+".new"), filepath.Join(h.dir, containerFile)))
	return kill
}

var containerLabels = object{"SERVICE_NAME": "cache", "SERVICE_TAGS": "v2", "SERVICE_RACK": "r1", "SERVICE_CHECK_HTTP": "/health"}

// watchContainers runs the watcher, as its unit does.
func (h *installerHost) watchContainers(b *build) (stop func()) {
	line := b.sandbox(gossip, "containers", "watch", "-rpc-addr", h.rpc())
	_, stop = daemon(h.t, h.dir, "env", line...)
	return stop
}

func (h *installerHost) awaitContainer(status string) {
	h.t.Helper()
	h.await("service ls -all -format=json -filter=Status=="+status+" cache", "docker:cache-1:80")
}

// newContainerHost returns a host with a passing instance of a container.
func newContainerHost(t *testing.T, agent, watcher *build) (h *installerHost, stopWatcher, kill func()) {
	h = newInstallerHost(t, agent)
	h.servePages(application)
	kill = h.runContainer()
	stopWatcher = h.watchContainers(watcher)
	h.awaitContainer("passing")
	return h, stopWatcher, kill
}

func TestContainerAnswers(t *testing.T) {
	requireSandbox(t)
	guard(t, "containers", func(t *testing.T, b *build) surface {
		h, stop, _ := newContainerHost(t, b, b)
		s := script{file: "containers-output", dir: h.dir, env: []string{"GOSSIP_RPC_ADDR=" + h.rpc()}, wrapper: b.sandbox()}.run(t, b)
		for _, command := range []string{"ls", "on", "off"} {
			if command == "off" {
				stop()
			}
			s.addValue("(containers "+command+")", decode[any](t, h.cli("containers", command, "-format=json").ok(t)))
		}
		s["(containers off) as text"] = exactText + h.cli("containers", "off").ok(t)
		return s
	})
}

// During a change of the package, the watcher meets the agent of the other build.
func TestMixedWatcherAndAgent(t *testing.T) {
	requireSandbox(t)
	bothWays(t, func(t *testing.T, agent, watcher *build) {
		h, _, kill := newContainerHost(t, agent, watcher)
		kill()
		h.awaitContainer("critical")
	})
}

// Without the watcher, only the agent's files have the instance of a container, its drain and its process.
func storedContainers(t *testing.T, writer, reader *build) {
	requireSandbox(t)
	view := func(h *installerHost) any {
		return h.view("service ls -all -format=json cache", "gossip-process", "gossip-dynamic-port")
	}
	var kill func()
	l := written(t, writer, func() leftover {
		h, stop, end := newContainerHost(t, writer, writer)
		kill = end
		stop()
		h.cli("service", "drain", "docker:cache-1:80", "on").ok(t)
		return leftover{installer: h, notes: object{"instance": view(h)}}
	})

	h := l.installer
	h.change(reader)
	keeps(t, "the instance", noted[any](t, l, "instance"), view(h), "status", "since", "checks")
	if writer.recorded() { // the process has ended long ago
		h.servePages(application)
	} else {
		h.awaitContainer("passing")
		kill()
	}
	h.awaitContainer("critical")

	// The watcher takes the instance for its own.
	h.runContainer()
	stop := h.watchContainers(reader)
	h.awaitContainer("passing")
	h.cli("service", "ls", "-all", "-format=json", "cache").ok(t, `"drain": true`)
	stop()
	h.cli("containers", "off").ok(t, "Deregistered 1 instance")
}
