package promises

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/host"
	"github.com/gossip/gossip/agent/internal/node"
	"github.com/gossip/gossip/agent/internal/simulation/inmemory"
	"github.com/gossip/gossip/agent/internal/simulation/simnet"
)

// The addresses on the simulated loopback interface of each host.
const (
	rpcAddr  = "127.0.0.1:7373"
	httpAddr = "127.0.0.1:8500"
	dnsAddr  = "127.0.0.1:8600"
)

// process is a running agent with its clients.
type process struct {
	agent    *node.Agent
	settings *agent.Config
	sockets  simnet.Loopback
	cancel   context.CancelFunc

	revised chan<- struct{}
	deployer
	siteReader

	rpc       *client.Client
	reader    *client.Client // it never waits behind a request of a step
	watcher   *client.Watcher
	dns, http net.Conn
	responses *bufio.Reader
	packet    [4096]byte
	parsed    map[string][]healthEntry // by the body of the HTTP response

	last    reading
	entries entryReading
	reread  time.Time // when to read again without a new revision

	mu             sync.Mutex
	views          []client.View   // not checked yet
	scripts        []script        // likewise
	failed         map[string]bool // by key: the last attempt of the handler
	watched        entries
	entriesChanged bool
}

// launch starts an agent, and connects its clients.
func (w *world) launch(settings *agent.Config, clock time.Duration, server *site) *process {
	var opts node.Options
	if *showLogs {
		opts.LogOutput, settings.LogLevel = logWriter(settings.NodeName), "DEBUG"
	}
	ctx, cancel := context.WithCancel(w.t.Context())
	p := &process{
		agent: must(node.New(*settings, opts)), settings: settings, cancel: cancel, revised: w.revised,
		parsed: map[string][]healthEntry{}, failed: map[string]bool{}, watched: toEntries(nil, true),
		deployer: deployer{site: server},
	}
	index, addr := hostIndex(settings.NodeName), netip.MustParseAddrPort(settings.Bind)
	w.startAgent(ctx, p.agent, addr, host.Host{
		DNS: &w.names, Sockets: &p.sockets, Shell: p.shell, Check: w.checker(index, server),
		Dial: w.wan.dialer(ctx, index), DialService: w.ports.dialer(index), Boot: w.machines[index].booted.String(),
		ClockOffset: clock, ClockJump: func() time.Duration { return w.clockJump(index) },
	})

	rpc := client.Config{Addr: rpcAddr, Dialer: p.sockets.Dial}
	p.rpc, p.reader = must(client.Dial(ctx, rpc)), must(client.Dial(ctx, rpc))
	p.dns, p.http = must(p.sockets.Dial(ctx, "udp", dnsAddr)), must(p.sockets.Dial(ctx, "tcp", httpAddr))
	p.responses = bufio.NewReader(p.http)
	p.watcher = client.NewWatcher(client.WatcherConfig{Client: rpc})
	go func() { _ = p.watcher.Run(ctx) }()
	go p.follow(ctx)
	if w.watched != "" {
		go p.followEntries(ctx, rpc, w.watched)
	}
	if w.model.unavailable > 0 {
		p.serveSite(ctx, rpc)
	}
	if w.model.sites {
		p.followSites(ctx, rpc)
	}
	return p
}

// startAgent keeps observing the other agents if the start takes time, as it does after a power cut.
func (w *world) startAgent(ctx context.Context, a *node.Agent, addr netip.AddrPort, on host.Host) {
	done := make(chan error, 1)
	go func() { done <- inmemory.Boot(ctx, a, w.net, addr, on) }()
	for synctest.Wait(); len(done) == 0; {
		w.next(10 * time.Millisecond)
	}
	w.ok(<-done)
}

// follow collects the views of the watcher, and signals each one.
func (p *process) follow(ctx context.Context) {
	for ctx.Err() == nil {
		view, newer := p.watcher.Watch()
		p.mu.Lock()
		p.views = append(p.views, view)
		p.mu.Unlock()
		p.signal()
		select {
		case <-newer:
		case <-ctx.Done():
		}
	}
}

func (p *process) signal() {
	select {
	case p.revised <- struct{}{}:
	default:
	}
}

func (p *process) takeViews() []client.View {
	p.mu.Lock()
	defer p.mu.Unlock()
	views := p.views
	p.views = nil
	return views
}

func (p *process) takeScripts() []script {
	p.mu.Lock()
	defer p.mu.Unlock()
	scripts := p.scripts
	p.scripts = nil
	return scripts
}

// exited reports whether the agent has asked for its end, as after a lost vote about its name.
func (p *process) exited() bool {
	select {
	case <-p.agent.Done():
		return true
	default:
		return false
	}
}

func (p *process) stop() {
	p.cancel()
	p.rpc.Close()
	p.reader.Close()
	p.http.Close()
	_ = p.agent.Stop(context.Background()) // fails with a full disk
}

// logWriter prints log lines behind a name.
type logWriter string

func (name logWriter) Write(line []byte) (int, error) {
	_, err := fmt.Printf("%s %s %s", time.Now().Format("04:05.000"), name, line)
	return len(line), err
}
