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
	"github.com/gossip/gossip/agent/x/suggest"
)

// doctorDNS is the time limit for the test of the DNS server.
const doctorDNS = 2 * time.Second

// answerHealth answers the doctor of another member. It returns the state of this agent, and what
// this agent sees of that member.
//
// A member that cannot ask directly has a third agent relay its request, and body is then the
// member's name. This agent also sends the member a test packet, to see whether that direction works.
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
		Datacenter: b.Datacenter(),
	}
	b.cfg.Cluster.Tester().Describe(&h, from)
	return json.Marshal(h)
}

func queueDepths(s cluster.Status) [3]int { return [3]int{s.Intents, s.Queries, s.Events} }

// doctor examines this agent, and tests the network between it and the member req.Node, or all live
// members if that is empty. It returns peer.ErrUnknownMember for an unknown name. withValues means
// that the caller may read the values of entries, which the errors of load balancers can quote.
func (b *Backend) doctor(ctx context.Context, req api.DoctorRequest, withValues bool) (api.DoctorResponse, error) {
	if err := b.cfg.Hang(); err != nil { // the tests would wait for the blocked part
		return api.DoctorResponse{Local: []api.Finding{{ //nolint:nilerr // the hang is the diagnosis
			Check: "ready",
			Level: api.LevelFault,
			Code:  codes.WaitsFor + view.WaitHang,
			Text:  err.Error(),
			Remedy: "run `" + suggest.Command("gossip doctor -report FILE") +
				"`, and restart the agent unless systemd does",
		}}}, nil
	}

	snap := b.cfg.View.Load()
	wholeCluster := req.Node == ""
	var tested []*view.Member
	for _, m := range snap.Members {
		selected := m.Name == req.Node || (wholeCluster && m.Status == view.StatusAlive)
		if selected && m.Name != b.cfg.Self {
			tested = append(tested, m)
		}
	}
	namesOtherMember := !wholeCluster && req.Node != b.cfg.Self
	if namesOtherMember && len(tested) == 0 {
		return api.DoctorResponse{}, fmt.Errorf("%w as %q", peer.ErrUnknownMember, req.Node)
	}

	localFacts := func() doctor.Local {
		local := b.examineSelf(ctx, snap)
		b.cfg.Cluster.ExamineSeeds(ctx, &local)
		local.Datacenter = b.Datacenter()
		local.Sites = b.As(access.Caller{Level: access.Read}).describeSites()
		local.Addresses = examineAddresses(snap, local.Addr.Addr())
		allServices := func(string) bool { return true }
		local.Failover = b.cfg.Sites.Load().Check(allServices)
		local.Credentials = b.examineCredentials()
		local.KeyringFile = b.cfg.Cluster.Keys().CheckFile()
		local.Balancers = b.cfg.Balancers.Examine(ctx, b.hasFailoverRule, withValues)
		local.Undos = b.cfg.Deploys.ExamineUndos()
		local.Redirects = examineRedirects(snap)
		local.Watchers = b.examineContainers(snap)
		local.Stores = b.compareStores(ctx, tested)
		listTroubledMembers(&local, snap, wholeCluster)
		if req.Node == b.cfg.Self { // as for 'gossip status'; otherwise the test of each member covers TCP
			local.Closed = b.cfg.Cluster.Tester().ClosedPorts(ctx)
		}
		return local
	}
	resp := b.cfg.Cluster.Tester().Report(ctx, tested, localFacts)
	if req.Node == b.cfg.Self {
		resp.Routes = b.cfg.Balancers.Routes()
	}
	return resp, nil
}

// listTroubledMembers adds to local the members with another IP version than this agent. If the doctor
// examines the whole cluster, it also adds the failed members.
func listTroubledMembers(local *doctor.Local, snap *view.Snapshot, wholeCluster bool) {
	selfIsIPv4 := local.Addr.Addr().Unmap().Is4()
	for _, m := range snap.Members {
		if wholeCluster && m.Status == view.StatusFailed {
			local.FailedNames = append(local.FailedNames, m.Name)
			if snap.Marks.Of(m.Name).Held {
				local.HeldNames = append(local.HeldNames, m.Name)
			}
		}
		if m.Status != view.StatusLeft && m.Addr.Unmap().Is4() != selfIsIPv4 {
			local.OtherFamily = append(local.OtherFamily, m.Name)
		}
	}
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

	// Ask each member once. If a member has a copy of the same store, but its entries differ
	// (KVOther), start a repair. Members with another store or a store conflict are only recorded.
	stores := doctor.Stores{Members: map[string]api.KVMember{}, Own: b.cfg.Entries.Own()}
	var differing []string
	for _, m := range b.askEntries(ctx, api.KVStatusRequest{}, names) {
		stores.Members[m.Name] = m
		sameStore := m.OtherStore == nil && m.Conflict == ""
		if m.Status == api.KVOther && sameStore {
			differing = append(differing, m.Name)
			b.cfg.Entries.Differs(m.Name)
		}
	}

	// Give these members time to become equal, so that only a difference that lasts is reported.
	before := b.cfg.Entries.Changes()
	for _, m := range b.askEntries(ctx, api.KVStatusRequest{Wait: doctorStores}, differing) {
		stores.Members[m.Name] = m
	}
	stores.Busy = b.cfg.Entries.Changes() != before

	stores.Frozen = b.cfg.Entries.Frozen()
	stores.Plain = b.plainKeys(maps.Values(stores.Members))
	return stores
}

// examineSelf collects the doctor's facts about this agent, its host and its DNS server.
func (b *Backend) examineSelf(ctx context.Context, snap *view.Snapshot) doctor.Local {
	handled := b.cfg.Handlers.Stats()
	status := b.cfg.Cluster.Status()
	rpc := b.rpc.Load()
	dns := b.dns.Load()
	local := doctor.Local{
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

	// Report that the cluster's store has yet to be created (founded), but not while this agent
	// still waits for entries: the member that it is asking may turn out to have the store.
	if snap.Confidence.Reason(view.WaitEntries) == "" {
		local.Unfounded = snap.Confidence.Reason(view.WaitFounding)
	}
	local.UsersPublish = rpc.Users >= access.Write && rpc.AdminGroup
	local.HTTPTaken = *b.takenHTTP.Load()
	local.Pending = *b.pendingRestart.Load()

	local.Host.LostAddress = status.Lost
	local.Host.Neighbours = doctor.MeasureNeighbours(status.Addr.Addr(), snap.Members)
	local.Host.SlowSave = b.cfg.Registry.SlowSave()
	for _, c := range b.cfg.Registry.Checks() {
		if c.Obstacle != "" {
			local.Host.SkippedChecks++
		}
	}
	local.Host.NoDefaultDir = b.cfg.NoDefaultDir
	if b.cfg.Folders != nil {
		local.Host.Folder, local.Host.UnusedFolders = b.cfg.Folders()
		local.Host.Damaged = atomicfile.Damaged(local.Host.Folder)
		local.Host.Crashed = selfcheck.Recent(local.Host.Folder)
	}

	if dns != nil {
		examineDNS(ctx, dns, &local)
	}
	return local
}

// examineDNS adds the facts about the DNS server of this agent to local.
func examineDNS(ctx context.Context, dns *dnsbridge.Bridge, local *doctor.Local) {
	addrs := dns.Addrs()
	local.DNSAddr = strings.Join(addrs, ", ")
	local.DNSTaken = dns.TakenAddr()
	local.DNSWaiting = dns.Waiting()
	local.Recursors = dns.RecursorProblems()
	local.DNSRefused = dns.RefusedNetworks()
	local.DNSNames = dns.ExamineNames()

	// Query each address of the DNS server, and report the first that fails. An agent that is not
	// ready already has a finding for that.
	ctx, cancel := context.WithTimeout(ctx, doctorDNS)
	defer cancel()
	for _, addr := range addrs {
		if err := dns.Check(ctx, addr); err != nil && !errors.Is(err, dnsbridge.ErrNotReady) {
			local.DNSAddr = addr
			local.DNSError = err.Error()
			break
		}
	}
}
