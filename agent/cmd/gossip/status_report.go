package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/cluster/doctor"
	"github.com/gossip/gossip/agent/internal/rollout"
	"github.com/gossip/gossip/agent/internal/system/phrase"
	"github.com/gossip/gossip/agent/service"
)

// statusReport is the result of 'gossip status'. A part that could not be read is nil, and in Unread.
type statusReport struct {
	// Level is that of the worst finding. Without a fault, it is unknown if a part is in Unread.
	Level     api.Level         `json:"level"`
	Cluster   clusterStatus     `json:"cluster"`
	Members   map[string]int    `json:"members"`  // by status
	Versions  map[string]int    `json:"versions"` // of live members
	Services  []serviceStatus   `json:"services"` // those with problems first
	Deployed  []deployedValue   `json:"deployed"` // the latest change first
	Rollouts  []runningRollout  `json:"rollouts"` // that have not ended
	Sites     []api.Site        `json:"sites"`
	Attention []api.Finding     `json:"attention"` // the most important first
	Unread    map[string]string `json:"unread"`    // why a part is missing or incomplete, by its name
}

// The keys of statusReport.Unread. The last three have no field: they only add to Attention.
const (
	partMembers, partVersions, partServices = "members", "versions", "services"
	partDeployed, partRollouts, partSites   = "deployed", "rollouts", "sites"
	partAgent, partEntries, partFailover    = "agent", "entries", "failover"
)

const checkReady = "ready"

type clusterStatus struct {
	Name       string `json:"name"`
	Datacenter string `json:"datacenter,omitempty"`
	Encrypted  bool   `json:"encrypted"`
	Agent      string `json:"agent"`
	Version    string `json:"agent_version"`
	Ready      *bool  `json:"ready"` // nil for Serf
}

type serviceStatus struct {
	Name      string                `json:"name"`
	Instances int                   `json:"instances"`
	Available int                   `json:"available"` // active ones and backups
	States    map[service.State]int `json:"states"`
}

type deployedValue struct {
	Key       string    `json:"key"`
	Value     string    `json:"value"` // see rollout.ReleaseName
	Size      *int      `json:"size"`  // nil if the key has no value
	Version   uint64    `json:"version,omitempty"`
	Time      time.Time `json:"time,omitzero"`
	Protected bool      `json:"protected,omitempty"`
	// Promoted is the rollout of this version; nil after a plain write. Later is the latest rollout, if
	// that is another one.
	Promoted *api.Rollout `json:"rollout,omitempty"`
	Later    *api.Rollout `json:"later_rollout,omitempty"`
}

type runningRollout struct {
	api.Rollout
	Candidate string `json:"candidate"` // see rollout.ReleaseName
}

func (f statusFacts) report() statusReport {
	r := statusReport{Attention: []api.Finding{}, Unread: map[string]string{}}
	r.addCluster(f)
	r.addMembers(f)
	r.addServices(f)
	r.addRollouts(f)
	r.addDeployed(f)
	r.addSites(f)
	r.addStores(f)
	r.addAgent(f)
	r.Attention = byImportance(r.Attention)
	switch {
	case doctor.Faulty(r.Attention):
		r.Level = api.LevelFault
	case len(r.Unread) > 0:
		r.Level = api.LevelUnknown
	case len(r.Attention) > 0:
		r.Level = api.LevelWarn
	default:
		r.Level = api.LevelOK
	}
	return r
}

// read reports whether a part has been read. Otherwise it records the reason.
func (r *statusReport) read(part string, err error) bool {
	switch {
	case err == nil:
		return true
	case errors.Is(err, client.ErrUnsupported):
		r.Unread[part] = "this agent runs Serf or an earlier release"
	case errors.Is(err, client.ErrAuth):
		r.Unread[part] = "the token does not allow it"
	case errors.Is(err, context.DeadlineExceeded):
		r.Unread[part] = "no answer within -timeout"
	default:
		r.Unread[part] = err.Error()
	}
	return false
}

// noteScope records that a part has only the "services" or "keys" of the token.
func (r *statusReport) noteScope(part string, f statusFacts, kind string) {
	if names := f.stats[api.StatsScope][kind]; names != "" {
		r.Unread[part] = cmp.Or(r.Unread[part], "the token may read only these "+kind+": "+names)
	}
}

func (r *statusReport) add(findings ...api.Finding) {
	for _, f := range findings {
		if f.Level != api.LevelOK {
			r.Attention = append(r.Attention, f)
		}
	}
}

func (r *statusReport) addf(level api.Level, check, remedy, format string, args ...any) {
	r.add(api.Finding{Check: check, Level: level, Text: fmt.Sprintf(format, args...), Remedy: remedy})
}

// runAdvice returns the remedy that is one command, with an argument from the cluster.
func runAdvice(command, argument, placeholder string) string {
	return "run `gossip " + command + " " + phrase.Argument(argument, placeholder) + "`"
}

func (r *statusReport) addCluster(f statusFacts) {
	own := f.stats["gossip"]
	r.Cluster = clusterStatus{
		Name: own["cluster"], Datacenter: own[api.StatSites], Encrypted: f.stats["serf"]["encrypted"] == "true",
		Agent: f.stats["agent"]["name"], Version: cmp.Or(own["version"], api.VersionSerf),
	}
	if own == nil {
		return
	}
	distrust, waits := f.nodes.value.Confidence.Distrust(), f.stats[api.StatsWaits]
	ready := len(waits) == 0
	if view := f.stats["view"]; view[api.StatReady] == "" { // earlier releases
		ready = view["synced"] != "false" && view["isolated"] != "true"
	}
	r.Cluster.Ready = &ready
	for _, name := range slices.Sorted(maps.Keys(waits)) {
		r.addf(api.LevelFault, checkReady, "run `gossip doctor`", "this agent is not ready, and waits for %s: %s", name, waits[name])
	}
	if len(waits) == 0 && (distrust != "" || !ready) {
		r.addf(api.LevelFault, checkReady, "run `gossip doctor`", "%s", cmp.Or(distrust, "this agent is not ready"))
	}
}

func (r *statusReport) addMembers(f statusFacts) {
	if !r.read(partMembers, f.nodes.err) {
		r.read(partVersions, f.nodes.err)
		return
	}
	if distrust := f.nodes.value.Confidence.Distrust(); distrust != "" {
		r.Unread[partMembers] = distrust
	}
	r.Members = map[string]int{}
	names, versions := map[string][]string{}, map[string]int{}
	for _, m := range f.nodes.value.Members {
		if m.External {
			continue
		}
		r.Members[m.Status]++
		if m.Status == api.StatusAlive {
			versions[cmp.Or(f.versions.value.Versions[m.Name], "unknown")]++
		}
		if m.Status == api.StatusFailed || m.Status == api.StatusAlive && m.Damped {
			names[m.Status] = append(names[m.Status], m.Name)
		}
	}
	if r.read(partVersions, f.versions.err) {
		r.Versions = versions
	}
	if failed := slices.Sorted(slices.Values(names[api.StatusFailed])); len(failed) > 0 {
		r.add(doctor.FailedMembers(failed, r.Members[api.StatusAlive]))
	}
	if flapping := slices.Sorted(slices.Values(names[api.StatusAlive])); len(flapping) > 0 {
		r.addf(api.LevelWarn, "members", runAdvice("why", flapping[0], "NAME"), "flapping: %s", phrase.Some(flapping))
	}
}

func (r *statusReport) addServices(f statusFacts) {
	if !r.read(partServices, f.nodes.err) {
		return
	}
	if c := f.nodes.value.Confidence; c.Distrust() != "" {
		if r.Unread[partServices] = c.Distrust(); !c.Synced {
			return
		}
	}
	r.noteScope(partServices, f, "services")
	if f.stats["kv"] == nil {
		r.Unread[partServices] = cmp.Or(r.Unread[partServices], "this agent knows only the services in tags")
	} else if f.stats["gossip"][api.StatExternal] == "" {
		r.Unread[partServices] = cmp.Or(r.Unread[partServices], "this agent knows no external services")
	}
	instances := map[string][]memberService{}
	for _, s := range decideServices(f.nodes.value.Members, "") {
		if s.NodeStatus != api.StatusLeft {
			instances[s.Name] = append(instances[s.Name], s)
		}
	}
	r.Services = []serviceStatus{}
	for _, name := range slices.Sorted(maps.Keys(instances)) {
		r.addService(name, instances[name])
	}
	slices.SortStableFunc(r.Services, func(a, b serviceStatus) int {
		return cmp.Or(min(a.Available, 1)-min(b.Available, 1), (b.Instances-b.States[service.StateServing])-(a.Instances-a.States[service.StateServing]))
	})
}

// addService leaves instances of failed members to the finding about these members.
func (r *statusReport) addService(name string, instances []memberService) {
	s := serviceStatus{Name: name, Instances: len(instances), States: map[service.State]int{}}
	var troubled []memberService
	for _, i := range instances {
		s.States[i.State]++
		if i.Traffic != service.TrafficNone {
			s.Available++
		}
		if i.State == service.StateCritical || i.State == service.StateWarning || i.State == service.StateMaintenance ||
			i.State == service.StateFlapping && i.Flapping {
			troubled = append(troubled, i)
		}
	}
	r.Services = append(r.Services, s)
	remedy := runAdvice("why -service", name, "NAME")
	switch {
	case s.Available == 0:
		first := slices.Concat(troubled, instances)[0]
		r.addf(api.LevelFault, "services", remedy, "%s has no healthy instance; on %s, %s", name, first.Node, first.explanation())
	case len(troubled) > 0:
		where := troubled[0].Node
		if len(troubled) > 1 {
			where += fmt.Sprintf(" (and %d more)", len(troubled)-1)
		}
		r.addf(api.LevelWarn, "services", remedy, "%s on %s: %s", name, where, troubled[0].explanation())
	}
}

func (r *statusReport) addRollouts(f statusFacts) {
	if !r.read(partRollouts, f.rollouts.err) {
		return
	}
	r.noteScope(partRollouts, f, "keys")
	r.Rollouts = []runningRollout{}
	for _, listed := range f.rollouts.value {
		if listed.State.Ended() {
			continue
		}
		running := runningRollout{Rollout: listed}
		if listed.Values != nil {
			running.Candidate, running.Values = rollout.ReleaseName(listed.Values.Candidate), nil
		}
		r.Rollouts = append(r.Rollouts, running)
		remedy := runAdvice("rollout status", listed.Key, "KEY")
		if listed.State == api.RolloutPaused {
			remedy += ", then `gossip rollout resume` or `abort` with that key"
		}
		if listed.State != api.RolloutRunning {
			r.addf(api.LevelWarn, "rollouts", remedy, "the rollout of %s is %s: %s", listed.Key, listed.State, listed.Reason)
		}
	}
}

func (r *statusReport) addDeployed(f statusFacts) {
	if !r.read(partDeployed, f.deployed.err) {
		return
	}
	r.noteScope(partDeployed, f, "keys")
	r.Deployed = []deployedValue{}
	for _, e := range f.deployed.value {
		d := deployedValue{Key: e.Key, Value: rollout.ReleaseName(e.Value), Version: e.Version, Time: e.Time, Protected: e.Protected}
		if !e.Deleted {
			d.Size = new(len(e.Value))
		}
		d.Promoted, d.Later = rollout.Origin(f.rollouts.value, e.Key, e.Version)
		if d.Size != nil || d.Later != nil {
			r.Deployed = append(r.Deployed, d)
		}
	}
	slices.SortStableFunc(r.Deployed, func(a, b deployedValue) int { return b.Time.Compare(a.Time) })
}

func (r *statusReport) addSites(f statusFacts) {
	if r.read(partSites, f.sites.err) {
		r.Sites = append([]api.Site{}, f.sites.value.Sites...)
		for _, site := range r.Sites {
			for _, finding := range doctor.ExamineSite(site) {
				finding.Text = "the site " + finding.Text
				r.add(finding)
			}
		}
	}
	if r.read(partFailover, f.failover.err) {
		for _, a := range f.failover.value.Active {
			r.addf(api.LevelWarn, "failover", runAdvice("why -service", a.Service, "NAME"), "the clients of %s get the instances in %s", a.Service, a.Site)
		}
		r.add(doctor.ExamineRules(f.failover.value.Checks)...)
	}
}

// addStores adds one finding for all members with the same problem.
func (r *statusReport) addStores(f statusFacts) {
	if !r.read(partEntries, f.stores.err) {
		return
	}
	if errors.Is(f.versions.err, client.ErrUnsupported) { // release 384c772 compares only the digests
		r.read(partEntries, f.versions.err)
	}
	resp := f.stores.value
	stores := doctor.Stores{Members: map[string]api.KVMember{}, Busy: resp.busy}
	if resp.Store != nil {
		stores.Own = *resp.Store
	}
	var findings []api.Finding
	var silent []string
	names := map[api.Finding][]string{}
	for _, m := range resp.Members {
		if m.Status == api.KVSilent {
			silent = append(silent, m.Name)
		}
		stores.Members[m.Name] = m
		for _, finding := range stores.Examine(m.Name) {
			finding.Remedy = strings.Replace(finding.Remedy, "status KEY", "status "+phrase.Argument(m.FailingKey, "KEY"), 1)
			if names[finding] == nil {
				findings = append(findings, finding)
			}
			names[finding] = append(names[finding], m.Name)
		}
	}
	for _, finding := range findings {
		finding.Text = strings.Join(phrase.Shorten(names[finding], 2), ", ") + ": " + finding.Text
		r.add(finding)
	}
	if len(silent) > 0 {
		r.Unread[partEntries] = "no answer from " + phrase.Some(silent)
		r.addf(api.LevelWarn, "members", runAdvice("doctor", silent[0], "NAME"), "alive, but without an answer: %s", phrase.Some(silent))
	}
}

// addAgent adds what 'gossip doctor' finds about the agent itself, unless another part has reported it.
func (r *statusReport) addAgent(f statusFacts) {
	if !r.read(partAgent, f.doctor.err) {
		return
	}
	for _, finding := range f.doctor.value.Local {
		same := slices.IndexFunc(r.Attention, func(other api.Finding) bool { return strings.Contains(other.Text, finding.Text) })
		switch {
		case finding.Level == api.LevelOK:
		case same >= 0 && r.Attention[same].Check == checkReady: // the doctor has the better remedy
			r.Attention[same].Text, r.Attention[same].Remedy = "this agent is not ready: "+finding.Text, finding.Remedy
		case finding.Check == "balancers": // it names its own member
			r.add(finding)
		case same < 0 && finding.Check != "view" && finding.Check != checkReady:
			finding.Text = r.Cluster.Agent + ": " + finding.Text
			r.add(finding)
		}
	}
}

// byImportance puts faults first. Within a level the checks take turns, so that many findings of one
// check do not push the others off the screen.
func byImportance(findings []api.Finding) []api.Finding {
	sorted := make([]api.Finding, 0, len(findings))
	for _, faults := range []bool{true, false} {
		var turns [][]api.Finding
		count := map[string]int{}
		for _, f := range findings {
			if (f.Level == api.LevelFault) != faults {
				continue
			}
			turn := count[f.Check]
			if count[f.Check]++; turn == len(turns) {
				turns = append(turns, nil)
			}
			turns[turn] = append(turns[turn], f)
		}
		sorted = append(sorted, slices.Concat(turns...)...)
	}
	return sorted
}
