package docker

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// ErrStopped means that the daemon does not run.
var ErrStopped = errors.New("the Docker daemon does not run")

// ErrRemote means that the daemon may run on another host.
var ErrRemote = errors.New("DOCKER_HOST or the Docker context of root does not name a Unix socket of this host")

// Daemon connects to the Docker daemon that root's docker command uses. Unlike that command, it
// does not start a stopped daemon through systemd's socket activation. It is not safe for
// concurrent use.
type Daemon struct {
	service, socket *Unit
	bound           time.Time // when the file of the socket was created
}

// NewDaemon returns the daemon of this host. run runs systemctl.
func NewDaemon(run Run) *Daemon {
	return &Daemon{service: NewUnit("docker.service", run), socket: NewUnit("docker.socket", run)}
}

// Dial opens a connection, or returns ErrStopped.
func (d *Daemon) Dial(ctx context.Context) (net.Conn, error) {
	path, local := strings.CutPrefix(dockerHost(), "unix://")
	if !local {
		return dialCommand(), nil
	}
	file, err := os.Stat(path)
	if err != nil {
		return nil, ErrStopped
	}
	if err := d.checkActivation(ctx, file); err != nil {
		return nil, err
	}
	return (&net.Dialer{Timeout: AnswerTimeout}).DialContext(ctx, "unix", path)
}

// DialLocal is Dial for a caller that needs the processes of the containers, so it may return ErrRemote.
// It also works without systemd.
func (d *Daemon) DialLocal(ctx context.Context) (net.Conn, error) {
	path, local := strings.CutPrefix(dockerHost(), "unix://")
	if !local {
		return nil, ErrRemote
	}
	if _, err := os.Stat("/run/systemd/system"); err == nil {
		return d.Dial(ctx)
	}
	return (&net.Dialer{Timeout: AnswerTimeout}).DialContext(ctx, "unix", path)
}

// checkActivation keeps a client from starting a Docker that was stopped. With socket activation,
// systemd starts Docker when a client connects. So it returns ErrStopped if systemd listens at the
// socket file, and docker.service does not run or has a pending job.
func (d *Daemon) checkActivation(ctx context.Context, file os.FileInfo) error {
	// If the socket file was created again, the cached state of docker.socket is outdated.
	if !file.ModTime().Equal(d.bound) {
		d.bound = file.ModTime()
		d.socket.expire()
	}
	socket, err := d.socket.Show(ctx)
	if err != nil {
		return err
	}
	if socket.State() == UnitStopped || !listensAt(socket, file) {
		return nil // systemd does not listen there, so a connection starts nothing
	}

	service, err := d.service.Show(ctx)
	if err != nil {
		return err
	}
	if service.State() != UnitRunning {
		return ErrStopped
	}

	// A pending job may be about to stop Docker. The cache does not notice new jobs, so expire it: the
	// next connection must ask systemd again.
	d.service.expire()
	if service.hasJob() {
		return ErrStopped
	}
	return nil
}

// listensAt reports whether the properties of a socket unit name a file.
func listensAt(socket Properties, file os.FileInfo) bool {
	return slices.ContainsFunc(strings.Fields(socket["Listen"]), func(path string) bool {
		info, err := os.Stat(path)
		return err == nil && os.SameFile(file, info)
	})
}

// dockerHost returns the address of the daemon. It reads the files of the docker command itself,
// because that command may connect to the daemon.
func dockerHost() string {
	dir := cmp.Or(os.Getenv("DOCKER_CONFIG"), "/root/.docker")
	read := func(v any, path ...string) {
		data, _ := os.ReadFile(filepath.Join(path...))
		_ = json.Unmarshal(data, v) // without the file, the default applies
	}

	var config struct{ CurrentContext string }
	read(&config, dir, "config.json")
	name := cmp.Or(os.Getenv("DOCKER_CONTEXT"), config.CurrentContext)

	var meta struct {
		Endpoints map[string]struct{ Host string }
	}
	read(&meta, dir, "contexts", "meta", fmt.Sprintf("%x", sha256.Sum256([]byte(name))), "meta.json")
	return cmp.Or(os.Getenv("DOCKER_HOST"), meta.Endpoints["docker"].Host, "unix:///var/run/docker.sock")
}

// dialCommand connects through the docker command, which handles TCP, TLS and SSH.
func dialCommand() net.Conn {
	ctx, kill := context.WithCancel(context.Background())
	near, far := net.Pipe()
	cmd := exec.CommandContext(ctx, "docker", "system", "dial-stdio")
	cmd.Stdin = far
	cmd.Stdout = far
	go func() {
		_ = cmd.Run()
		far.Close()
	}()
	return commandConn{near, kill}
}

type commandConn struct {
	net.Conn
	kill func()
}

func (c commandConn) Close() error {
	c.kill()
	return c.Conn.Close()
}
