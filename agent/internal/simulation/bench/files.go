//go:build linux

package bench

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/deploy/bundle"
	"github.com/gossip/gossip/agent/internal/deploy/install"
	"github.com/gossip/gossip/agent/internal/deploy/install/protocol"
	"github.com/gossip/gossip/agent/internal/simulation/netns"
)

// A host refuses plain tags after releases with files, so each kind has its own service.
const plainService, filesService = "plain", "files"

// testFiles compares deploys of a plain tag with deploys of files that fill the largest possible
// value. Each agent has its own /run, where this process serves the sockets of its installers.
func (b *bench) testFiles() error {
	if exec.CommandContext(b.ctx, "unshare", "--mount", "true").Run() != nil {
		return netns.ErrNotAllowed
	}
	key, err := bundle.NewKey(filesService)
	if err != nil {
		return err
	}

	var serving sync.WaitGroup
	defer serving.Wait()
	ctx, cancel := context.WithCancel(b.ctx)
	defer cancel()

	kind := b.gossip(agentKind{http: true, ownRun: true, flags: []string{"-await-entry-handlers"}})
	keysByService := map[string]install.Keys{plainService: nil, filesService: {key.Host()}}
	for name, keys := range keysByService {
		handler := fmt.Sprintf("-event-handler=entry:%s=%q service install %s", api.DeployKey(name), kind.path, name)
		kind.flags = append(kind.flags, handler)
		for i := range b.set.small {
			if err := serveInstaller(ctx, &serving, b.rootOf(i), name, keys); err != nil {
				return err
			}
		}
	}
	return b.withWeb(b.set.small, func(c *webCluster) error { return c.compareDeploys(key) })(kind)
}

// noSystemd starts no program, and trusts each path.
type noSystemd struct{ install.System }

func (noSystemd) Run(context.Context, install.Command) error { return nil }
func (noSystemd) Trust(string) error                         { return nil }

func (noSystemd) Output(context.Context, install.Command) (string, error) {
	return "", errors.ErrUnsupported
}

// serveInstaller runs the installer of a service in the background, on its socket below root, until
// ctx ends. keys decrypt releases with files, and are nil for a service that gets plain tags.
func serveInstaller(ctx context.Context, serving *sync.WaitGroup, root, name string, keys install.Keys) error {
	in := install.Installer{
		Spec:     install.Spec{Service: name, Program: "/bin/true"},
		System:   noSystemd{},
		StateDir: root,
		Log:      io.Discard,
	}

	socket := filepath.Join(root, protocol.SocketPath(name))
	err := os.MkdirAll(filepath.Dir(socket), 0o700)
	if keys != nil {
		in.Dir = filepath.Join(root, name)
		mkdirErr := os.Mkdir(in.Dir, 0o700)
		keysErr := in.SetKeys(ctx, keys)
		err = cmp.Or(err, mkdirErr, keysErr)
	}
	if err != nil {
		return err
	}

	l, err := net.Listen("unix", socket)
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { _ = l.Close() })
	serving.Go(func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			serving.Go(func() {
				_ = in.Serve(ctx, conn, conn) // the deploy reports the error
				_ = conn.Close()
			})
		}
	})
	return nil
}

// compareDeploys registers both services on all agents, and measures the time that files add to a
// deploy: twice with default options, and twice without watches and drains.
func (c *webCluster) compareDeploys(key bundle.DeployKey) error {
	// The checks of all instances connect to this listener.
	listener, err := serveTCP("127.0.0.1:0")
	if err != nil {
		return err
	}
	defer func() { _ = listener.Close() }()
	for _, name := range []string{plainService, filesService} {
		definition := fmt.Sprintf(`{"Name": %q, "Port": 80, "Check": {"TCP": %q, "Interval": "2s"}}`,
			name, listener.Addr())
		err := inParallel(c.all, func(i int) error {
			_, _, err := c.call(i, http.MethodPut, "agent/service/register", definition)
			return err
		})
		awaitErr := c.awaitEverywhere(name)
		if err = cmp.Or(err, awaitErr); err != nil {
			return err
		}
	}

	// The first deploys are not measured, because a first release has no earlier value to keep.
	hurried := api.RolloutOptions{Watch: new(api.Duration), Drain: new(api.Duration)}
	if _, err := c.deployBoth(key, hurried); err != nil {
		return err
	}

	measure := func(pace string, options api.RolloutOptions, goal target) error {
		took, err := c.deployBoth(key, options)
		if err == nil {
			c.add(c.row(pace+", a plain tag"), "s", noTarget, took[0])
			c.add(c.row(pace+", 64 KiB of files"), "s", noTarget, took[1])
			c.add(c.row(pace+", time that the files add"), "%", goal, 100*(took[1]/took[0]-1))
		}
		return err
	}
	for i := 0; i < 2 && err == nil; i++ {
		defaultErr := measure("default options", api.RolloutOptions{}, atMost(10))
		hurriedErr := measure("`-watch 0s -drain 0s`", hurried, noTarget)
		err = cmp.Or(defaultErr, hurriedErr)
	}

	if load, _ := os.ReadFile("/proc/loadavg"); len(load) > 0 {
		c.note("Load average of the machine over the last 5 minutes: %s.", strings.Fields(string(load))[1])
	}
	return err
}

// deployBoth returns the seconds of a deploy without files, and of one with new files.
func (c *webCluster) deployBoth(key bundle.DeployKey, options api.RolloutOptions) (took [2]float64, err error) {
	// Write random files that fill a value almost to its limit.
	const files = 10
	const overhead = 450 // bytes for the names, the unencrypted line and the signature
	dir, err := os.MkdirTemp(c.dir, "v")
	data := make([]byte, (bundle.MaxValue-overhead)/files)
	for i := 0; i < files && err == nil; i++ {
		_, _ = rand.Read(data)
		err = os.WriteFile(filepath.Join(dir, fmt.Sprint(i)), data, 0o600)
	}
	if err != nil {
		return took, err
	}

	requests := []client.DeployRequest{
		{Service: plainService},
		{Service: filesService, FilesDir: dir, Key: []byte(key.Text())},
	}
	for i, req := range requests {
		req.Release = filepath.Base(dir)
		req.Options = options
		began := time.Now()
		result, err := client.Deploy(c.ctx, client.Config{Addr: c.agents[1].rpcAddr.String(), Timeout: stepTimeout}, req)
		if err != nil {
			return took, err
		}
		took[i] = time.Since(began).Seconds()
		if result.Rollout == nil || result.Rollout.Updated != len(c.all) {
			return took, fmt.Errorf("the deploy of %s has left out hosts: %+v", req.Service, result.Rollout)
		}
		progress("files: %s took %.1f s", req.Service, took[i])
	}
	return took, nil
}
