// Package follow is the agent's side of observations. The agent has no access to Docker, so it keeps
// one connection to the installer of each service, which reports changes.
package follow

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/deploy/install/protocol"
	"github.com/gossip/gossip/agent/internal/system/life"
)

const (
	// The pause before the next connection doubles, because systemd starts a process for each.
	firstPause = 250 * time.Millisecond
	maxPause   = 30 * time.Second
	// answerTime limits each call of Look, Log and TagMoved.
	answerTime = 15 * time.Second
)

var errNoReport = errors.New("it has not reported yet")

// Dial connects to the installer of a service.
type Dial func(ctx context.Context, service string) (net.Conn, error)

// Installers has the latest report about each service. Safe for concurrent use.
type Installers struct {
	// OnKeys, unless nil, is called when an installer reports other keys. Set it before Follow.
	OnKeys func(service string)

	life *life.Group
	dial Dial

	mu       sync.Mutex
	services map[string]*followed
	changed  chan struct{}
}

// followed is the state of the connection to one installer.
type followed struct {
	stop   context.CancelFunc
	wake   chan struct{} // ends the pause before the next connection
	report protocol.Report
	at     time.Time // when report arrived, or the connection was lost
	lost   bool      // there is no connection, and report only says so
}

// New returns Installers that follow no service yet. With a nil dial, they use the sockets of this host.
func New(group *life.Group, dial Dial) *Installers {
	if dial == nil {
		dial = func(ctx context.Context, service string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", protocol.SocketPath(service))
		}
	}
	return &Installers{life: group, dial: dial, services: map[string]*followed{}, changed: make(chan struct{})}
}

// Follow sets the services that have an installer. It connects to the installers of new services,
// and disconnects from those that are not listed.
func (in *Installers) Follow(services []string) {
	in.mu.Lock()
	defer in.mu.Unlock()
	defer in.notify()

	for name, f := range in.services {
		if !slices.Contains(services, name) {
			f.stop()
			delete(in.services, name)
		}
	}

	for _, name := range services {
		if in.services[name] == nil {
			ctx, stop := context.WithCancel(in.life)
			f := &followed{
				stop:   stop,
				wake:   make(chan struct{}, 1),
				report: unknown(errNoReport),
				at:     time.Now(),
				lost:   true,
			}
			in.services[name] = f
			in.life.Go(func() { in.run(ctx, name, f) })
		}
	}
}

// run stores the reports of one installer until ctx ends. When the connection fails, it stores a
// report that says so, and connects again after a pause.
func (in *Installers) run(ctx context.Context, name string, f *followed) {
	var lastKeys []string // the IDs of the host keys in the last report
	for pause := firstPause; ; pause = min(2*pause, maxPause) {
		start := time.Now()
		err := in.watch(ctx, name, func(r protocol.Report) bool {
			const lost = false
			in.set(f, r, lost)

			var keys []string
			if r.Accepts != nil {
				keys = r.Accepts.Keys
			}
			if in.OnKeys != nil && !slices.Equal(lastKeys, keys) {
				in.OnKeys(name)
			}
			lastKeys = keys
			return true
		})

		// A connection that has lasted resets the backoff.
		if time.Since(start) > maxPause {
			pause = firstPause
		}
		const lost = true
		in.set(f, unknown(err), lost)

		select {
		case <-time.After(pause):
		case <-f.wake:
		case <-ctx.Done():
			return
		}
	}
}

func (in *Installers) watch(ctx context.Context, name string, each func(protocol.Report) bool) error {
	conn, err := in.dial(ctx, name)
	if err != nil {
		return err
	}
	defer conn.Close()
	return protocol.Watch(ctx, conn, each)
}

// set stores a report, and wakes its readers. While the connection stays lost, the time is kept, so
// that the age of the report is that of the outage.
func (in *Installers) set(f *followed, r protocol.Report, lost bool) {
	in.mu.Lock()
	defer in.mu.Unlock()
	if !lost || !f.lost {
		f.at = time.Now()
	}
	f.report = r
	f.lost = lost
	in.notify()
}

func (in *Installers) notify() {
	close(in.changed)
	in.changed = make(chan struct{})
}

// unknown returns the report for an installer that does not answer.
func unknown(cause error) protocol.Report {
	d := api.Difference{Code: api.DifferenceUnknown, Text: "the installer does not answer"}
	if cause != nil {
		d.Text += ": " + cause.Error()
	}
	return protocol.Report{Observed: &api.Observation{Differences: []api.Difference{d}}}
}

// Report returns the latest report about a service, and a channel that is closed when any report
// changes. Without a connection, it has api.DifferenceUnknown.
func (in *Installers) Report(service string) (r protocol.Report, followed bool, changed <-chan struct{}) {
	in.mu.Lock()
	defer in.mu.Unlock()
	f := in.services[service]
	if f == nil {
		return r, false, in.changed
	}
	r = f.report.WithAges(func(age api.Duration) api.Duration { return age + api.Duration(time.Since(f.at)) })
	return r, true, in.changed
}

// Look returns a report that is newer than the call, also about a service that is not followed.
// Without an answer, it has api.DifferenceUnknown.
func (in *Installers) Look(ctx context.Context, service string) protocol.Report {
	ctx, cancel := context.WithTimeout(ctx, answerTime)
	defer cancel()
	var first *protocol.Report
	start := time.Now()
	err := in.watch(ctx, service, func(r protocol.Report) bool {
		first = &r
		return false
	})
	if first == nil {
		return unknown(err)
	}
	in.catchUp(service, *first, start)
	return *first
}

// catchUp keeps two sources of reports consistent. Report returns what the permanent connection to an
// installer has last sent. Look asks the installer directly, and may learn of a new install first.
// catchUp then stores Look's result r, so that Report does not return an older install afterwards.
// start is when the Look began.
//
// If both are about the same install, the stored report stays: its connection has observed more.
func (in *Installers) catchUp(service string, r protocol.Report, start time.Time) {
	in.mu.Lock()
	defer in.mu.Unlock()

	f := in.services[service]
	switch {
	case f == nil:
		// The service is not followed.
	case f.lost:
		// The permanent connection is down, but the installer has answered. Reconnect at once.
		select {
		case f.wake <- struct{}{}:
		default: // a signal is pending
		}
	case r.Order.Release != "" && r.Order != f.report.Order && !f.at.After(start):
		// Look has found another install, and no newer report has arrived meanwhile.
		f.report = r
		f.at = time.Now()
		in.notify()
	}
}

// Download is protocol.Download for a service.
func (in *Installers) Download(ctx context.Context, service string, order protocol.Order, value []byte) error {
	conn, err := in.dial(ctx, service)
	if err != nil {
		return err
	}
	return protocol.Download(ctx, conn, order, value)
}

// Log returns the end of the log of what a deploy has installed.
func (in *Installers) Log(ctx context.Context, service, rollout string) (api.DeployLog, error) {
	ctx, cancel := context.WithTimeout(ctx, answerTime)
	defer cancel()
	conn, err := in.dial(ctx, service)
	if err != nil {
		return api.DeployLog{}, err
	}
	defer conn.Close()
	return protocol.Log(ctx, conn, rollout)
}

// TagMoved is protocol.TagMoved for a service.
func (in *Installers) TagMoved(ctx context.Context, service, tag string) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, answerTime)
	defer cancel()
	conn, err := in.dial(ctx, service)
	if err != nil {
		return false, err
	}
	return protocol.TagMoved(ctx, conn, tag)
}
