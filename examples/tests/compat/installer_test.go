package compat

import (
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
)

// These paths are in the directory of an installerHost.
const (
	handlerFile = "etc/gossip/agent.d/service-shop.hcl"
	socketUnit  = "etc/systemd/system/gossip-install-shop.socket"
	serverUnit  = "etc/systemd/system/gossip-install-shop@.service"
	shopSocket  = "run/gossip-install/shop"
)

// installerHost is a host for 'gossip service init'. The installer has fixed paths, so its programs
// run in a mount namespace with the files of testdata/root. Scripts there replace systemd and Docker.
type installerHost struct {
	*host
	installed atomic.Pointer[build] // the program that the units start
}

// sandbox returns the command line that runs a command on an installerHost with this build.
func (b *build) sandbox(args ...string) []string {
	line := []string{"unshare", "--mount", "--propagation=private"}
	if os.Geteuid() != 0 {
		line = append(line, "--map-root-user")
	}
	return append(append(line, "sh", "-ec", `
		mount -n --bind sbin /usr/local/sbin
		mount -n --bind "$0" /usr/local/sbin/gossip
		for dir in etc var/lib run; do mount -n --bind $dir /$dir; done
		DOCKER_HOST=unix:///`+dockerSocket+` PATH=/usr/local/sbin:$PATH exec "$@"`, b.path(gossip)), args...)
}

func requireSandbox(t *testing.T) {
	t.Helper()
	line := tree.sandbox("true")
	if r := run(t, newRoot(t), nil, line[0], line[1:]...); r.code != 0 {
		t.Skipf("this test requires root or user namespaces: %s", r.stderr)
	}
}

func newRoot(t *testing.T) string {
	dir := tempDir(t)
	must(t, os.CopyFS(dir, os.DirFS(own("testdata", "root"))))
	for _, path := range []string{filepath.Dir(handlerFile), filepath.Dir(shopSocket), "run/systemd/system", "var/lib/images"} {
		must(t, os.MkdirAll(filepath.Join(dir, path), 0o755))
	}
	write(t, dir, "sbin/gossip", "")
	write(t, dir, "etc/passwd", "root:x:0:0::/root:/bin/sh\n")
	return dir
}

func newInstallerHost(t *testing.T, b *build) *installerHost {
	h := blankHost(t, "n1")
	h.dir, h.configDir, h.sandboxed = newRoot(t), "/"+filepath.Dir(handlerFile), true
	write(t, h.dir+h.configDir, "addresses.json", encode(t, object{"bind": h.bind(), "rpc_addr": h.rpc()}))
	installer := serveInstaller(h)
	installer.change(b)
	return installer
}

// serveInstaller listens on the sockets of Docker and of the installer.
func serveInstaller(on *host) *installerHost {
	t, h := on.t, &installerHost{host: on}
	h.serveDocker()
	socket, err := net.ListenUnix("unix", &net.UnixAddr{Name: filepath.Join(h.dir, shopSocket)})
	must(t, err)
	var serving sync.WaitGroup
	serving.Go(func() {
		for conn, err := socket.AcceptUnix(); err == nil; conn, err = socket.AcceptUnix() {
			serving.Go(func() { h.serve(conn) })
		}
	})
	t.Cleanup(func() {
		socket.Close()
		serving.Wait()
	})
	return h
}

// change replaces the program and restarts the agent, as the package does.
func (h *installerHost) change(b *build) {
	h.installed.Store(b)
	h.start(b)
	h.awaitReady()
}

// serve runs the command line of the unit for one connection, as systemd does.
func (h *installerHost) serve(conn *net.UnixConn) {
	defer conn.Close()
	file, err := conn.File()
	if err != nil {
		h.t.Error(err)
		return
	}
	defer file.Close()
	var log strings.Builder
	line := h.installed.Load().sandbox("sh", "-c", `eval "exec $(sed -n 's/^ExecStart=//p' /`+serverUnit+`)"`)
	cmd := stage(h.dir).Cmd(h.t.Context(), nil, line[0], line[1:]...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = file, file, &log
	if err := cmd.Run(); err != nil {
		h.t.Logf("%s: %v: %s", serverUnit, err, &log)
	}
}

// handle runs the command of the handler file, as an agent does that has lost its data directory.
func (h *installerHost) handle(b *build, release string) result {
	h.t.Helper()
	handlers := matches(`"entry:`+shopKey+`=(.*)"`, read(h.t, h.dir, handlerFile))
	if len(handlers) != 1 {
		h.t.Fatalf("want one handler in %s, got %q", handlerFile, handlers)
	}
	line := b.sandbox("sh", "-c", "printf "+release+" | "+handlers[0])
	return run(h.t, h.dir, []string{"GOSSIP_ENTRY_KEY=" + shopKey}, line[0], line[1:]...)
}

// files returns the names and contents of the files in some directories.
func (h *installerHost) files(dirs ...string) string {
	var text strings.Builder
	for _, dir := range dirs {
		must(h.t, fs.WalkDir(os.DirFS(h.dir), dir, func(path string, file fs.DirEntry, err error) error {
			if err == nil && !file.IsDir() {
				fmt.Fprintln(&text, path)
				if filepath.Ext(path) != ".lock" { // only its name counts
					text.WriteString(read(h.t, h.dir, path))
				}
			}
			return err
		}))
	}
	return text.String()
}

func (h *installerHost) requireInstalls(want string) {
	h.t.Helper()
	if got := strings.Join(strings.Fields(read(h.t, h.dir, "run/installs")), " "); got != want {
		h.t.Fatalf("the host has installed %s, want %s", got, want)
	}
}

// storedInstaller runs one build on the record, the units and the handler file of the other. If it did
// not recognise them, an upgrade of gossip would restart the application.
func storedInstaller(t *testing.T, writer, reader *build) {
	requireSandbox(t)
	parallel(t, "run", func(t *testing.T) { tryInstaller(t, writer, reader, "-run=/var/lib/shop/install") })
	parallel(t, "compose", func(t *testing.T) {
		h := tryInstaller(t, writer, reader, "-check=/healthz -compose=/var/lib/shop/compose.yaml")
		// Only the record says that an install has pulled v1.
		same(t, "the images", "[v2 v3 v4]", fmt.Sprint(matches(`shop:(\w+)`, h.files("var/lib/images"))))
		same(t, "the file .env", "RELEASE=v4\n", read(t, h.dir, "var/lib/shop/.env"))
	})
}

func tryInstaller(t *testing.T, writer, reader *build, options string) *installerHost {
	options += " -port=19004"
	l := written(t, writer, func() leftover {
		h := newInstallerHost(t, writer)
		blank := h.files("etc")
		h.setUpShop(options).ok(t, `"changed": true`)
		same(t, "the socket", "[/"+shopSocket+"]", fmt.Sprint(matches(`ListenStream=(.*)`, read(t, h.dir, socketUnit))))
		h.handle(writer, "v1").ok(t)
		h.handle(writer, "v2").ok(t)
		h.deploy(writer, "v3").ok(t)
		return leftover{installer: h, notes: object{"blank": blank}}
	})

	h := l.installer
	before := h.files("etc", "var/lib")
	h.change(reader)
	h.await("resolve -short shop.service", h.ip)
	h.handle(reader, "v3").ok(t)
	h.requireInstalls("v1 v2 v3")
	// Tools that configure hosts repeat the command. Without options, it reads them from the unit.
	h.setUpShop(options).ok(t, `"changed": false`, `"release": "v3"`)
	h.setUpShop("").ok(t, `"changed": false`, `"release": "v3"`)
	same(t, "the files", before, h.files("etc", "var/lib"))

	h.deploy(reader, "v4").ok(t)
	h.setUpShop("-reinstall -min-healthy=0").ok(t, `"installs": true`)
	h.requireInstalls("v1 v2 v3 v4 v4")

	h.setUpShop("-remove").ok(t, `"changed": true`)
	same(t, "the files without the service", noted[string](t, l, "blank"), h.files("etc"))
	return h
}

// Only the record says which build each tag has named, and that the release has lacked no variable.
func storedBuilds(t *testing.T, writer, reader *build) {
	requireSandbox(t)
	const images, compose = "var/lib/images/shop:", "var/lib/shop/compose.yaml"
	h := written(t, writer, func() leftover {
		h := newInstallerHost(t, writer)
		h.setUpShop("-port=19004 -compose=/" + compose).ok(t)
		for _, tag := range []string{"v1", "v2"} {
			write(t, h.dir, images+tag, "first-"+tag)
			h.deploy(writer, tag).ok(t)
		}
		return leftover{installer: h}
	}).installer

	for _, tag := range []string{"v1", "v2"} {
		write(t, h.dir, images+tag, "second-"+tag)
	}
	h.change(reader)
	h.await("resolve -short shop.service", h.ip)
	refuses := func(release, cause string) {
		t.Helper()
		if r := h.deploy(reader, release); r.code != 1 || !strings.Contains(r.stdout+r.stderr, cause) {
			t.Errorf("want %q from %v", cause, r)
		}
	}
	refuses("v2", "another build")

	// This comes before the reader's first install, which records the variables again.
	original, id := read(t, h.dir, compose), decode[struct{ ID string }](t, h.cli("rollout", "status", "-format=json", shopKey).ok(t)).ID
	write(t, h.dir, compose, original+"    environment: [\"A=${UNSET}\"]\n")
	refuses("v3", "a variable that is not set")
	write(t, h.dir, compose, original)

	h.cli("deploy", "shop", "-undo", "-id", id).ok(t)
	same(t, "the build of v1", "first-v1", read(t, h.dir, images+"v1"))
	h.requireInstalls("v1 v2 v1")
}

// After half an install, the return to the last release must not be skipped.
func storedHalfInstall(t *testing.T, writer, reader *build) {
	requireSandbox(t)
	for name, option := range map[string]string{"run": "-run=/var/lib/shop/install", "compose": "-compose=/var/lib/shop/compose.yaml"} {
		parallel(t, name, func(t *testing.T) {
			h := written(t, writer, func() leftover {
				h := newInstallerHost(t, writer)
				h.cli("service", "init", "shop", "-port=19004", option).ok(t)
				h.handle(writer, "v1").ok(t)
				if r := h.handle(writer, "bad"); r.code != 1 || !strings.Contains(r.stderr, "no such release") {
					t.Errorf("want the error of the install from %v", r)
				}
				return leftover{installer: h}
			}).installer

			h.change(reader)
			h.handle(reader, "v1").ok(t)
			h.requireInstalls("v1 bad v1")
		})
	}
}

// A handler that has started before a change of the package meets the installer of the other build.
func TestMixedHandlerAndInstaller(t *testing.T) {
	requireSandbox(t)
	bothWays(t, func(t *testing.T, handler, installer *build) {
		h := newInstallerHost(t, installer)
		h.cli("service", "init", "shop", "-port=19004", "-run=/var/lib/shop/install").ok(t)
		h.handle(handler, "v1").ok(t)
		h.handle(handler, "v1").ok(t)
		if r := h.handle(handler, "bad"); r.code != 1 || !strings.Contains(r.stderr, "no such release") {
			t.Errorf("want the error of the install from %v", r)
		}
		h.requireInstalls("v1 bad")
	})
}

func TestInstallerOutput(t *testing.T) {
	requireSandbox(t)
	guard(t, "installer-output", func(t *testing.T, b *build) surface {
		h := newInstallerHost(t, b)
		s := script{file: "installer-output", dir: h.dir, env: []string{"GOSSIP_RPC_ADDR=" + h.rpc()}, wrapper: b.sandbox()}.run(t, b)
		s.addSigned(h)
		result := h.cli("service", "init", "-format=json", "shop").ok(t)
		s.addValue("(service init)", decode[object](t, result))
		return s
	})
}
