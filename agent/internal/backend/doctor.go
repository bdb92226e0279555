package backend

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/cluster"
	"github.com/gossip/gossip/agent/internal/cluster/doctor"
	"github.com/gossip/gossip/agent/internal/cluster/peer"
	"github.com/gossip/gossip/agent/internal/dns/dnsbridge"
	"github.com/gossip/gossip/agent/internal/system/atomicfile"
	"github.com/gossip/gossip/agent/internal/system/codes"
	"github.com/gossip/gossip/agent/internal/system/selfcheck"
	"github.com/gossip/gossip/agent/internal/view"
)

// doctorDNS is the time limit for the test of the DNS server.
const doctorDNS = 2 * time.Second

// answerHealth returns the state of this agent, and what it sees of the asking agent. If the body names another agent, that one
// cannot ask directly. Then the answer is about it, and it gets a packet to see whether packets from here arrive.
func (b *Backend) answerHealth(from string, body []byte, _ int) ([]byte, error) {
	if len(body) > 0 {
		from = string(body)
		b.cfg.Cluster.Tester().SendTest(from)
	}
	snap := b.cfg.View.Load()
	status := b.cfg.Cluster.Status()
	h := doctor.Health{
		Now:        time.Now().UnixNano(),
		Queues:     queueDepths(status),
		Score:      status.Score,
		Alive:      snap.Count(view.StatusAlive),
		Distrust:   snap.Confidence.Distrust(),
		Waiting:    b.cfg.Handlers.Stats().Waiting,
		Datacenter: b.cfg.Datacenter,
		ExportsWAN: true,
	}
	b.cfg.Cluster.Tester().Describe(&h, from)
	return json.Marshal(h)
}

func queueDepths(s cluster.Status) [3]int { return [3]int{s.Intents, s.Queries, s.Events} }

// doctor tests the network between this agent and other members. It returns peer.ErrUnknownMember for an unknown name.
func (b *Backend) doctor(ctx context.Context, req api.DoctorRequest) (api.DoctorResponse, error) {
	if err := b.cfg.Hang(); err != nil { // the tests would wait for the blocked part
		return api.DoctorResponse{Local: []api.Finding{{ //nolint:nilerr // the hang is the diagnosis
			Check:  "ready",
			Level:  api.LevelFault,
			Code:   codes.WaitsFor + view.WaitHang,
			Text:   err.Error(),
			Remedy: "run `sudo gossip doctor -report FILE`, and restart the agent unless systemd does",
		}}}, nil
	}
	snap := b.cfg.View.Load()
	node := req.Node
	var tested []*view.Member
	for _, m := range snap.Members {
		if m.Name != b.cfg.Self && (m.Name == node || node == "" && m.Status == view.StatusAlive) {
			tested = append(tested, m)
		}
	}
	if node != "" && node != b.cfg.Self && len(tested) == 0 {
		return api.DoctorResponse{}, fmt.Errorf("%w as %q", peer.ErrUnknownMember, node)
	}
	return b.cfg.Cluster.Tester().Report(ctx, tested, func() doctor.Local {
		l := b.examineSelf(ctx, snap)
		b.cfg.Cluster.ExamineSeeds(ctx, &l)
		l.Datacenter, l.Sites = b.cfg.Datacenter, b.As(access.Caller{Level: access.Read}).describeSites()
		l.Addresses = examineAddresses(snap, l.Addr.Addr())
		l.Failover = b.cfg.Sites.Load().Check(func(string) bool { return true })
		l.Credentials, l.KeyringFile = b.examineCredentials(), b.cfg.Cluster.Keys().CheckFile()
		l.Balancers = b.cfg.Balancers.Examine(ctx, b.hasFailoverRule)
		l.Undos = b.cfg.Rollouts.ExamineUndos(ctx)
		l.Redirects = examineRedirects(snap)
		l.Stores = b.compareStores(ctx, tested)
		for _, m := range snap.Members {
			if node == "" && m.Status == view.StatusFailed {
				l.FailedNames = append(l.FailedNames, m.Name)
				if snap.Marks.Of(m.Name).Held {
					l.HeldNames = append(l.HeldNames, m.Name)
				}
			}
			if m.Status != view.StatusLeft && m.Addr.Unmap().Is4() != l.Addr.Addr().Unmap().Is4() {
				l.OtherFamily = append(l.OtherFamily, m.Name)
			}
		}
		return l
	}), nil
}

// doctorStores is how long stores may take to become equal.
const doctorStores = 3 * time.Second

// compareStores compares the entries of this agent with those of the live members among others.
func (b *Backend) compareStores(ctx context.Context, others []*view.Member) doctor.Stores {
	names := []string{b.cfg.Self}
	for _, m := range others {
		if m.Status == view.StatusAlive {
			names = append(names, m.Name)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, doctorStores+streamWait)
	defer cancel()
	stores := doctor.Stores{Members: map[string]api.KVMember{}, Own: b.cfg.Entries.Own()}
	var differing []string
	for _, m := range b.askEntries(ctx, api.KVStatusRequest{}, names) {
		stores.Members[m.Name] = m
		if m.Status == api.KVOther && m.OtherStore == nil && m.Conflict == "" {
			differing = append(differing, m.Name)
			b.cfg.Entries.Differs(m.Name) // so that only a difference that lasts is reported
		}
	}
	before := b.cfg.Entries.Changes()
	for _, m := range b.askEntries(ctx, api.KVStatusRequest{Wait: doctorStores}, differing) {
		stores.Members[m.Name] = m
	}
	stores.Busy = b.cfg.Entries.Changes() != before
	stores.Frozen = b.cfg.Entries.Frozen()
	stores.Plain = b.plainKeys(maps.Values(stores.Members))
	return stores
}

func (b *Backend) examineSelf(ctx context.Context, snap *view.Snapshot) doctor.Local {
	handled := b.cfg.Handlers.Stats()
	status := b.cfg.Cluster.Status()
	rpc := b.rpc.Load()
	dns := b.dns.Load()
	l := doctor.Local{
		Name:        b.cfg.Self,
		Addr:        status.Addr,
		RPCAddr:     rpc.addr,
		RPCAuth:     rpc.RPCRestricted,
		Queues:      queueDepths(status),
		Score:       status.Score,
		Alive:       snap.Count(view.StatusAlive),
		Failed:      snap.Count(view.StatusFailed),
		Isolated:    snap.Confidence.Isolated,
		Distrust:    snap.Confidence.Distrust(),
		Shared:      doctor.SameAddress(snap, b.cfg.Self, status.Addr),
		Dropped:     handled.Dropped + handled.Lost,
		Waiting:     handled.Waiting,
		OpenToUsers: rpc.Users >= access.Write && !rpc.AdminGroup,
		Unready:     snap.Confidence.Unready(),
	}
	if snap.Confidence.Reason(view.WaitEntries) == "" { // otherwise the member that it is asking may have them
		l.Unfounded = snap.Confidence.Reason(view.WaitFounding)
	}
	l.UsersPublish, l.Pending = rpc.Users >= access.Write && rpc.AdminGroup, *b.pending.Load()
	l.Host.LostAddress = status.Lost
	l.Host.Neighbours = doctor.MeasureNeighbours(status.Addr.Addr(), snap.Members)
	l.Host.SlowSave = b.cfg.Registry.SlowSave()
	for _, c := range b.cfg.Registry.Checks() {
		if c.Obstacle != "" {
			l.Host.SkippedChecks++
		}
	}
	if b.cfg.Folders != nil {
		l.Host.Folder, l.Host.UnusedFolders = b.cfg.Folders()
		l.Host.Damaged = atomicfile.Damaged(l.Host.Folder)
		l.Host.Crashed = selfcheck.Recent(l.Host.Folder)
	}
	if dns == nil {
		return l
	}
	addrs := dns.Addrs()
	l.DNSAddr = strings.Join(addrs, ", ")
	l.DNSWaiting = dns.Waiting()
	l.Recursors = dns.RecursorProblems()
	l.DNSRefused = dns.RefusedNetworks()
	ctx, cancel := context.WithTimeout(ctx, doctorDNS)
	defer cancel()
	for _, addr := range addrs {
		if err := dns.Check(ctx, addr); err != nil && !errors.Is(err, dnsbridge.ErrNotReady) { // that is in the view's finding
			l.DNSAddr = addr
			l.DNSError = err.Error()
			break
		}
	}
	return l
}
