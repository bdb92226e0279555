// Package telemetry collects the metrics of a process under Serf's names (Serf reference 2.15). It
// keeps them in memory, writes them out on a signal, and sends them to statsite and statsd servers.
//
// All packages report metrics with the global functions of go-metrics, which discard them until
// Start. The program calls Start once. Agents do not call it, because a process can run several.
package telemetry

import (
	"fmt"
	"io"
	"net"
	"os"
	"os/signal"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/go-metrics"
)

const (
	// service is the first component of every name. It is that of Serf, for existing dashboards.
	service = "serf-agent"
	// bucket is the interval over which metrics are summed in memory. retain is how long these sums
	// are kept.
	bucket = 10 * time.Second
	retain = time.Minute
	// runtimeInterval is how often the statistics of the Go runtime are read: at least once per
	// bucket. Serf reads them every second, which causes most of the load of an idle agent.
	runtimeInterval = bucket / 2
)

// Config sets where metrics are sent, in addition to memory.
type Config struct {
	// StatsiteAddr (TCP) and StatsdAddr (UDP) are HOST:PORT, or "" for none. If one is set, the
	// second component of the names of gauges is the host name, also in memory.
	StatsiteAddr, StatsdAddr string
	// Dump receives the metrics of all completed buckets on SIGUSR1 (on Windows, BREAK). It must
	// not be nil.
	Dump io.Writer
	// Log receives a message when a server cannot be reached.
	Log hclog.Logger
}

// Telemetry collects the metrics of a process.
type Telemetry struct {
	metrics *metrics.Metrics
	signal  chan os.Signal

	stop    chan struct{}
	running sync.WaitGroup
}

// Validate checks the addresses of the servers.
func (cfg Config) Validate() error {
	servers := []struct{ name, addr string }{{"statsite", cfg.StatsiteAddr}, {"statsd", cfg.StatsdAddr}}
	for _, server := range servers {
		if server.addr == "" {
			continue
		}
		if _, _, err := net.SplitHostPort(server.addr); err != nil {
			return fmt.Errorf("invalid %s_addr: %w (write HOST:PORT)", server.name, err)
		}
	}
	return nil
}

// Start begins to collect metrics, and replaces an earlier collection. If a server cannot be
// reached, it retries in the background. Reporting a metric never blocks.
func Start(cfg Config) (*Telemetry, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}

	host, _ := os.Hostname() // if this fails, gauges have no host name
	conf := metrics.DefaultConfig(service)
	conf.HostName = host
	conf.EnableRuntimeMetrics = false // that collector cannot be stopped; watchRuntime replaces it
	conf.EnableHostname = cfg.StatsiteAddr != "" || cfg.StatsdAddr != ""

	memory := &memorySink{}
	sinks := metrics.FanoutSink{memory}
	if cfg.StatsiteAddr != "" {
		sink, err := metrics.NewStatsiteSinkWithLogger(cfg.StatsiteAddr, cfg.Log)
		if err != nil {
			return nil, fmt.Errorf("send metrics to statsite at %s: %w", cfg.StatsiteAddr, err)
		}
		sinks = append(sinks, sink)
	}
	if cfg.StatsdAddr != "" {
		sink, err := metrics.NewStatsdSinkWithLogger(cfg.StatsdAddr, cfg.Log)
		if err != nil {
			return nil, fmt.Errorf("send metrics to statsd at %s: %w", cfg.StatsdAddr, err)
		}
		sinks = append(sinks, sink)
	}

	m, err := metrics.NewGlobal(conf, sinks)
	if err != nil {
		return nil, fmt.Errorf("set up metrics: %w", err)
	}
	t := &Telemetry{
		metrics: m,
		signal:  make(chan os.Signal, 1),
		stop:    make(chan struct{}),
	}
	t.running.Go(t.watchRuntime)

	signal.Notify(t.signal, metrics.DefaultSignal)
	// Stop does not wait for this goroutine: if the output is a full pipe, the agent must still exit.
	go func() {
		for range t.signal {
			_, _ = cfg.Dump.Write(memory.dump())
		}
	}()
	return t, nil
}

// watchRuntime reports the statistics of the Go runtime until Stop.
func (t *Telemetry) watchRuntime() {
	tick := time.NewTicker(runtimeInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			t.metrics.EmitRuntimeStats()
		case <-t.stop:
			return
		}
	}
}

// Stop ends the collection. Later metrics are dropped. It does not close the connections to
// statsite and statsd, because their sinks panic if a metric arrives after they were closed.
func (t *Telemetry) Stop() {
	metrics.Shutdown()
	signal.Stop(t.signal)
	close(t.signal)
	close(t.stop)
	t.running.Wait()
}
