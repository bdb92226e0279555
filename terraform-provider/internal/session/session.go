// Package session sends requests of the provider to an agent. It connects when the first request is
// made, and uses the first address that responds for the whole run. It retries reads after network
// errors. It never repeats a change that may have reached the agent, unless repeating is harmless.
//
// A connection serves one request at a time: agents process the requests of one connection in order,
// so a join that waits for an unreachable peer would delay all others. Later requests reuse it, and
// over SSH all connections share one login.
package session

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/terraform-plugin-log/tflog"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/x/agentstatus"
	"github.com/gossip/gossip/terraform-provider/internal/membership"
)

// Config is the configuration of the connection.
type Config struct {
	Addrs   []string      // in the format of ParseAddress, in the order in which they are tried
	TLS     *tls.Config   // required for addresses with tls://
	Cluster string        // expected cluster name; "" means any
	Token   string        // rpc_auth of the agent; "" means none
	Timeout time.Duration // for connecting, and for a short request
	Retry   Retry
	// Handover is how long a resource waits until another resource of the same run releases the
	// same tag.
	Handover time.Duration
}

// Retry is the policy for network errors. If nodes do not respond to a key operation, it is
// repeated for at least Config.Timeout.
type Retry struct {
	Max     int           // maximum number of retries
	MinWait time.Duration // pause before the first retry; it doubles each time
	MaxWait time.Duration // maximum pause
}

// Agent is a client for an agent, or for several agents of one cluster. It is safe for concurrent
// use.
type Agent struct {
	cfg     Config
	unknown bool // the address is not known yet

	mu      sync.Mutex
	current string // the address in use; "" before the first connection
	idle    pool   // connections to current

	objects  map[string]*Object // by name; guarded by mu
	tags     *tagRun
	changing sync.Mutex // held while tags or keys change; Terraform makes up to ten changes at a time
}

// New returns a client. It connects when the first request is made.
func New(cfg Config) *Agent { return &Agent{cfg: cfg, tags: newTagRun()} }

// Unknown returns a client for an address that is not known yet. All requests fail with
// [ErrUnknownAddress].
func Unknown() *Agent { return &Agent{unknown: true, tags: newTagRun()} }

// View returns the member list of the agent, without the hosts of external services.
func (a *Agent) View(ctx context.Context) (membership.View, error) {
	_, view, err := a.Status(ctx)
	return view, err
}

// ViewOf is like View, but fails if the token may not read one of the services.
func (a *Agent) ViewOf(ctx context.Context, services ...string) (membership.View, error) {
	view, err := a.View(ctx)
	if err != nil || len(services) == 0 || view.Datacenter == "" { // agents without sites have no scopes either
		return view, err
	}
	return view, a.read(ctx, "read the services", func(ctx context.Context, c *client.Client) error {
		return c.CheckServices(ctx, services...)
	})
}

// Status returns the status and the member list of the agent.
func (a *Agent) Status(ctx context.Context) (agentstatus.Status, membership.View, error) {
	var (
		status agentstatus.Status
		view   membership.View
	)
	err := a.read(ctx, "list the members", func(ctx context.Context, c *client.Client) (err error) {
		status, view, err = a.readView(ctx, c)
		return err
	})
	return status, view, err
}

// readView reads the status, which contains the name of the agent, and the members.
func (a *Agent) readView(ctx context.Context, c *client.Client) (agentstatus.Status, membership.View, error) {
	ctx, cancel := context.WithTimeout(ctx, a.cfg.Timeout)
	defer cancel()
	status, err := agentstatus.Read(ctx, c)
	if err != nil {
		return agentstatus.Status{}, membership.View{}, err
	}

	members, confidence, err := c.View(ctx)
	if err != nil {
		return agentstatus.Status{}, membership.View{}, err
	}
	return status, newView(status, members, confidence), nil
}

// newView combines the answers of an agent.
func newView(status agentstatus.Status, members []api.Member, confidence *api.Confidence) membership.View {
	view := membership.NewView(status.Name, members)
	view.Distrust = confidence.Distrust()
	view.Lone = status.Alone && len(view.Members) <= 1 // the members are newer than the status
	view.Datacenter = status.Datacenter
	view.Scope = status.Scope["services"]
	view.SinceContact = status.SinceContact
	return view
}

// PeerResult is the result of joining one peer.
type PeerResult struct {
	Peer string
	Self bool  // the peer is the agent itself and was skipped
	Err  error // nil if the peer was reached; it names the time of a slow failure
	Took time.Duration

	// StoreNotice says what has happened to the entries if the peer had another store, or is "".
	StoreNotice string
}

// Join makes the agent join each peer in turn, so that each has its own result. Unless node is "",
// the agent must have this name. The error is not nil if the agent could not be reached, but nil if
// peers could not be reached. It is also an error if the entries of the agent and of a peer stay apart.
// With an error, it returns the results so far. If the time has run out,
// the remaining peers have the results [ErrNoAnswer] and [ErrNotTried].
func (a *Agent) Join(ctx context.Context, node string, peers []string, replay bool) ([]PeerResult, error) {
	var results []PeerResult
	err := a.write(ctx, "join", func(ctx context.Context, c *client.Client) error {
		_, view, err := a.readView(ctx, c)
		if err != nil {
			return notSentError{err}
		}
		if node != "" && view.Observer != node {
			return notSentError{finalError{&WrongNodeError{Want: node, Got: view.Observer}}}
		}

		self, _ := view.Member(view.Observer)
		var timeoutErr error
		for _, peer := range peers {
			result := PeerResult{Peer: peer, Self: IsSelf(peer, self.Endpoint)}
			switch {
			case result.Self:
				// The agent need not join itself.
			case timeoutErr != nil:
				result.Err = ErrNotTried
			default:
				result, err = joinPeer(ctx, c, peer, replay)
				if err != nil && !expired(ctx) {
					return err
				}
				timeoutErr = err
			}
			results = append(results, result)
		}
		return timeoutErr
	})
	return results, err
}

// joinPeer makes the agent join one peer. It returns an error if the agent has given no result.
func joinPeer(ctx context.Context, c *client.Client, peer string, replay bool) (PeerResult, error) {
	start := time.Now()
	response, err := c.JoinWith(ctx, api.JoinRequest{Existing: []string{peer}, Replay: replay})
	result := PeerResult{Peer: peer, StoreNotice: response.Entries, Took: time.Since(start)}

	var refusal *client.RemoteError
	switch {
	case errors.As(err, &refusal) && response.Entries != "":
		// The peer has answered, but its store stays apart. Other peers cannot make up for that.
		return result, finalError{errors.New(refusal.Message)}
	case errors.As(err, &refusal) && !errors.Is(err, client.ErrAuth):
		result.Err = withTime(errors.New(firstLine(refusal.Message)), result.Took)
	case err != nil:
		result.Err = withTime(ErrNoAnswer, result.Took)
		return result, err
	case response.Num == 0:
		result.Err = errors.New("the agent contacted no host at this address")
	}
	return result, nil
}

// Leave makes the agent leave the cluster. Its process then ends. The agent must have the name
// node.
func (a *Agent) Leave(ctx context.Context, node string) error {
	return a.write(ctx, "leave", func(ctx context.Context, c *client.Client) error {
		name, _, err := ownTags(ctx, c)
		if err != nil {
			return notSentError{err}
		}
		if name != node {
			return notSentError{finalError{&WrongNodeError{Want: node, Got: name}}}
		}
		return c.Leave(ctx)
	})
}

// Gone reports whether the node left, failed or is unknown.
func (a *Agent) Gone(ctx context.Context, node string) (bool, error) {
	view, err := a.View(ctx)
	if err != nil {
		return false, err
	}
	member, ok := view.Member(node)
	return !ok || member.Status == membership.Left || member.Status == membership.Failed, nil
}

// retryKey is the context key of [RetryUntilDeadline] and [RetryFor]. Its value is a func() bool that
// reports whether retries may go on.
type retryKey struct{}

// RetryUntilDeadline returns a context in which an unreachable agent is retried until the context
// ends, unless retries are disabled. The host may still be booting.
func RetryUntilDeadline(ctx context.Context) context.Context {
	return context.WithValue(ctx, retryKey{}, func() bool { return true })
}

// RetryFor is RetryUntilDeadline for a request that can take much longer than an unreachable agent
// should be retried.
func RetryFor(ctx context.Context, limit time.Duration) context.Context {
	end := time.Now().Add(limit)
	return context.WithValue(ctx, retryKey{}, func() bool { return time.Now().Before(end) })
}

// MayWait reports whether ctx is from [RetryUntilDeadline], or from [RetryFor] and within its limit.
func MayWait(ctx context.Context) bool {
	mayWait, ok := ctx.Value(retryKey{}).(func() bool)
	return ok && mayWait()
}

// read runs fn with a connection, and retries it after network errors.
func (a *Agent) read(ctx context.Context, op string, fn func(context.Context, *client.Client) error) error {
	return a.run(ctx, op, fn, func(*Error) bool { return true })
}

// write is like read, but does not retry after a change may have been sent.
func (a *Agent) write(ctx context.Context, op string, fn func(context.Context, *client.Client) error) error {
	return a.run(ctx, op, fn, (*Error).NotSent)
}

// run calls fn with a connection, and repeats it with growing pauses as Config.Retry allows. It
// stops at a permanent error, or if mayRetry rejects the error. op names the operation in the log
// and in the returned [*Error].
func (a *Agent) run(
	ctx context.Context, op string, fn func(context.Context, *client.Client) error, mayRetry func(*Error) bool,
) error {
	if a.unknown {
		return &Error{Op: op, Err: ErrUnknownAddress}
	}

	ctx = tflog.NewSubsystem(ctx, "client")
	if a.cfg.Token != "" { // this package does not log the token; other packages might
		ctx = tflog.SubsystemMaskLogStrings(ctx, "client", a.cfg.Token)
	}

	pause := a.cfg.Retry.MinWait
	var bestCause *Error // the error to report in place of a bare "deadline exceeded"
	begin := time.Now()
	for try := 0; ; try++ {
		start := time.Now()
		addr, err := a.once(ctx, fn)
		fields := map[string]any{"operation": op, "address": addr, "elapsed": time.Since(start).String()}
		if err == nil {
			tflog.SubsystemDebug(ctx, "client", "request succeeded", fields)
			return nil
		}

		failure := &Error{Op: op, Addr: addr, Err: err}
		fields["error"] = err.Error()

		if explainsTimeout(ctx, err, bestCause) {
			bestCause = failure
		}
		if bestCause != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
			failure = bestCause
		}

		hasRetries := try < a.cfg.Retry.Max || a.getsExtraRetry(ctx, err, begin)
		if ctx.Err() != nil || failure.Permanent() || !hasRetries || !mayRetry(failure) {
			tflog.SubsystemDebug(ctx, "client", "request failed", fields)
			return failure
		}

		fields["retry_in"] = pause.String()
		tflog.SubsystemDebug(ctx, "client", "request failed, retrying", fields)
		select {
		case <-ctx.Done():
			return cmp.Or(bestCause, failure)
		case <-time.After(pause):
		}
		pause = min(2*pause, a.cfg.Retry.MaxWait)
	}
}

// explainsTimeout reports whether err is the better error to report if the time runs out. earlier
// is the best one so far, or nil.
func explainsTimeout(ctx context.Context, err error, earlier *Error) bool {
	_, nodesFailed := errors.AsType[*NodesError](err)
	_, keyRisks := errors.AsType[*KeyRisksError](err)
	_, notSynced := errors.AsType[notSyncedError](err)
	if nodesFailed || keyRisks || notSynced {
		return true
	}
	if _, unreachable := errors.AsType[unreachableError](err); !unreachable || ctx.Err() != nil {
		return false
	}

	// Do not let the timeout of a connection replace an earlier cause. It may only be the deadline
	// of ctx, which a connection can notice shortly before ctx does.
	return earlier == nil || !timedOut(err)
}

// getsExtraRetry reports whether an operation that has failed with err is repeated although it has
// used up Retry.Max. begin is the time of its first try.
func (a *Agent) getsExtraRetry(ctx context.Context, err error, begin time.Time) bool {
	// Responses to a key operation can be late or lost, so try for at least the timeout.
	if _, nodesFailed := errors.AsType[*NodesError](err); nodesFailed {
		return time.Since(begin) < a.cfg.Timeout
	}

	// An agent that still boots is no network error, so Retry.Max does not apply.
	if _, notSynced := errors.AsType[notSyncedError](err); notSynced || errors.Is(err, api.ErrTokenUnchecked) {
		return MayWait(ctx)
	}

	_, unreachable := errors.AsType[unreachableError](err)
	return unreachable && a.cfg.Retry.Max > 0 && MayWait(ctx)
}

func timedOut(err error) bool {
	netErr, ok := errors.AsType[net.Error](err)
	return ok && netErr.Timeout()
}

// once connects to the first address that accepts, and runs fn. It returns this address, or a list
// of all if none accepts. A permanent error, such as a wrong token, ends the search.
func (a *Agent) once(ctx context.Context, fn func(context.Context, *client.Client) error) (string, error) {
	addrs, chosen := a.addrs()
	var errs []error
	for i, addr := range addrs {
		if i > 0 && expired(ctx) {
			errs = append(errs, ErrNotTried)
			continue
		}

		start := time.Now()
		c, err := a.connect(ctx, addr, chosen)
		if err != nil {
			if (&Error{Err: err}).Permanent() {
				return addr, notSentError{err}
			}
			errs = append(errs, withTime(err, time.Since(start)))
			continue
		}

		// The first connection of the run checks the cluster, and chooses the address for all
		// others.
		if !chosen {
			err = a.checkCluster(ctx, c)
		}
		if err == nil {
			a.chooseAddr(addr)
			err = a.classifyRefusal(ctx, c, fn(ctx, c))
		}
		a.release(c, addr, err)
		return addr, err
	}

	cause := errors.Join(errs...)
	if len(addrs) > 1 {
		cause = addressesError{addrs, errs}
	}
	return strings.Join(addrs, ", "), notSentError{unreachableError{cause}}
}

func (a *Agent) clientConfig(addr string) client.Config {
	endpoint, dialer := a.cfg.endpoint(addr)
	return client.Config{
		Addr:         endpoint,
		AuthKey:      a.cfg.Token,
		Timeout:      a.cfg.Timeout,
		Dialer:       dialer,
		SSHBatchMode: true,
		SSHLogins:    &sshLogins,
	}
}

// checkCluster checks the expected cluster name before the first request.
func (a *Agent) checkCluster(ctx context.Context, c *client.Client) error {
	if a.cfg.Cluster == "" {
		return nil
	}
	status, err := agentstatus.Read(ctx, c)
	if err != nil {
		return notSentError{err}
	}
	if got := status.Cluster; got != a.cfg.Cluster {
		return notSentError{finalError{&WrongClusterError{Want: a.cfg.Cluster, Got: got}}}
	}
	return nil
}

// addrs returns the address in use, or all addresses before the first connection.
func (a *Agent) addrs() (addrs []string, chosen bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.current != "" {
		return []string{a.current}, true
	}
	return a.cfg.Addrs, false
}

// chooseAddr makes all later requests use this address, unless another one was chosen before.
func (a *Agent) chooseAddr(addr string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.current == "" {
		a.current = addr
	}
}

// firstLine returns the first line with content from an error list of the agent.
func firstLine(text string) string {
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(strings.TrimLeft(strings.TrimSpace(line), "*"))
		if line != "" && !strings.HasSuffix(line, "occurred:") {
			return line
		}
	}
	return fmt.Sprintf("%q", text)
}
