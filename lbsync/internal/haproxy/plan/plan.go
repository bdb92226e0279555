// Package plan computes the commands that change the servers of a running HAProxy to those in its
// configuration file, and what requires a reload. It is pure: the file, the state of HAProxy and what
// earlier replies have shown are arguments. It keeps no state of its own, so that the next plan
// continues an interrupted one.
//
// The order of the steps keeps as many servers as possible: first weights, addresses and servers that
// return, then new servers, then removals.
package plan

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gossip/gossip/lbsync/internal/haproxy/cli"
	"github.com/gossip/gossip/lbsync/internal/haproxy/conf"
)

// Backend is what a backend should be.
type Backend struct {
	Name string
	// Fixed backends always have the same servers (slots); unused ones are disabled. In other
	// backends, servers are added and deleted.
	Fixed bool
	// Static means that the balance algorithm accepts no new servers at runtime, and only the
	// initial weight and 0.
	Static bool
	// Probation means that a server with checks gets no traffic before they pass.
	Probation bool
	// Force ends the sessions that a server still has when it is removed.
	Force bool
	// Grace delays Force, because requests could begin until the server was put into maintenance.
	Grace time.Duration
	// Fenced are the addresses of former primaries. Their sessions end at once.
	Fenced []netip.AddrPort
	// Ordered means that HAProxy uses only the first backup that is up.
	Ordered bool
	// External means that HAProxy runs a program for each check.
	External bool
	// DynamicCookie means that HAProxy computes the persistence cookies from the addresses.
	DynamicCookie bool
	Servers       []conf.Server
	Manual        Manual
}

// Known is what is known about the running process besides its servers. All but Version comes from
// earlier replies.
type Known struct {
	Version cli.Version
	// Refused are options that HAProxy refuses for added servers.
	Refused map[string]bool
	// Closed are backends that accept no new servers because of their balance algorithm.
	Closed map[string]bool
	// Pinned are servers that cannot be deleted because the configuration refers to them.
	Pinned map[cli.Ref]bool
	// Busy are servers that had connections a moment ago when they should be deleted.
	Busy map[cli.Ref]bool
	// Failed are steps that failed several times for an unknown reason, so that a reload is required.
	Failed map[Attempt]bool
	// Added are servers that were added at runtime and have not been up since.
	Added map[cli.Ref]bool
	// Proven are servers that were healthy when a step took them out a short time ago, and have
	// failed no check since.
	Proven map[Endpoint]Proof
}

// Proof is what is known about a proven server.
type Proof struct {
	Since  time.Time // when it was taken out
	Outage bool      // its backend has been without servers since then
}

// Endpoint identifies a server that may return under another name, as in another slot.
type Endpoint struct {
	Backend string
	Addr    netip.AddrPort
}

// Attempt is a kind of step for a server.
type Attempt struct {
	cli.Ref
	Kind Kind
}

// Dynamic reports whether servers can be added with checks, and deleted.
func (k Known) Dynamic() bool { return k.Version.AtLeast(2, 6) }

// pools reports whether added servers keep idle connections by default. Earlier versions open one
// connection for each request.
func (k Known) pools() bool { return k.Version.AtLeast(3, 0) }

// waits reports whether there is a command that waits until a server can be deleted.
func (k Known) waits() bool { return k.Version.AtLeast(3, 0) }

// Server is what HAProxy reports of a server.
type Server struct {
	cli.ServerState
	Backup bool
	Order  int    // its place in the backend
	Cookie string // its value of the persistence cookie
	Used   int    // sessions, and connections that serve one
	// Found is the result of the last check, and Since the time since the last change of status.
	Found string
	Since time.Duration
	Took  time.Duration // by the last check
	// Requests are the counters, and Open the sessions among them that have not ended.
	Requests cli.Requests
	Open     int
}

// Actual is what HAProxy reports, by backend and server. Backends that it does not have are missing.
type Actual map[string]map[string]Server

// Kind is the kind of a step.
type Kind string

// Kinds of steps, in the order of a plan.
const (
	Weight Kind = "weight"
	Move   Kind = "move"   // to another address
	Return Kind = "return" // from maintenance or draining
	Add    Kind = "add"
	Park   Kind = "park" // into maintenance: no new sessions
	Kill   Kind = "kill" // end its sessions
	Delete Kind = "remove"
	Tidy   Kind = "tidy" // reset the address of an unused slot
)

// Step is a change of one server by one line of commands.
type Step struct {
	Attempt
	Commands []cli.Command
	// Healthy is the address of a server that passes its checks, if the step takes it out.
	Healthy netip.AddrPort
	// Outage means that no server of the backend gets requests both before and after the plan.
	Outage bool
}

// Plan is the steps to do now.
type Plan struct {
	Steps []Step
	// Reload is why a reload is required, as clauses; empty if it is not.
	Reload []string
	// Remains are servers without traffic that cannot be deleted yet, as clauses.
	Remains []string
	// Soon means to try again soon because of them.
	Soon bool
}

// Make returns a plan.
func Make(want []Backend, have Actual, known Known) Plan {
	m := maker{known: known}
	for _, b := range want {
		servers, ok := have[b.Name]
		if !ok {
			m.reload("backend %s is new", b.Name)
			continue
		}
		m.backend(b, servers)
	}
	slices.SortStableFunc(m.Steps, func(a, b Step) int { return rank[a.Kind] - rank[b.Kind] })
	return m.Plan
}

var rank = map[Kind]int{Weight: 0, Move: 0, Return: 0, Add: 1, Park: 2, Kill: 3, Delete: 4, Tidy: 5}

type maker struct {
	Plan
	known Known
	reserve
}

// maxClauses limits the number of reasons, and of remaining servers.
const maxClauses = 5

func clause(list *[]string, format string, args ...any) {
	if len(*list) < maxClauses {
		*list = append(*list, fmt.Sprintf(format, args...))
	}
}

func (m *maker) reload(format string, args ...any) { clause(&m.Reload, format, args...) }

// step adds a step, or requires a reload if the step failed too often.
func (m *maker) step(kind Kind, ref cli.Ref, commands ...cli.Command) {
	a := Attempt{ref, kind}
	if m.known.Failed[a] {
		m.reload("HAProxy repeatedly failed to apply %q to %s at run time", kind, ref)
		return
	}
	m.Steps = append(m.Steps, Step{Attempt: a, Commands: commands, Outage: !m.staying})
}

func (m *maker) backend(b Backend, have map[string]Server) {
	if why := misplaced(b, have); why != "" {
		m.reload("%s", why)
	}
	m.reserve = reserveOf(b, have)
	handover := promotes(b, have)
	wanted := make(map[string]bool, len(b.Servers))
	for _, want := range b.Servers {
		wanted[want.Name] = true
		ref := cli.Ref{Backend: b.Name, Server: want.Name}
		got, ok := have[want.Name]
		if handover && ok && b.yields(want) {
			want.Weight = 0
		}
		switch {
		case want.Opaque:
			if !ok {
				m.reload("%s is no plain address", ref)
			}
		case want.Disabled && want.Weight == 0 && ok && got.Addr == want.Addr: // critical; sessions may finish
			m.park(ref, got)
			if got.Used > 0 && slices.Contains(b.Fenced, got.Addr) {
				m.remains(b, ref, got)
			}
		case !ok:
			m.add(b, ref, want)
		case got.ID != want.ID && want.ID != 0:
			m.reload("%s has id %d, not %d", ref, got.ID, want.ID)
		case got.Backup != want.Backup:
			m.reload("%s changes between server and backup", ref)
			if b.yields(want) && got.Weight != want.Weight {
				m.weigh(b, ref, want, got)
			}
		case got.Cookie != want.Cookie && !b.DynamicCookie && !want.Disabled:
			m.reload("%s has cookie %q, not %q", ref, got.Cookie, want.Cookie)
		case m.known.Added[ref] && stuck(want, got, have):
			m.reload("%s was added at run time and fails its checks (%s), which others pass", ref, got.Found)
		case want.Disabled:
			m.retire(b, ref, want, got)
		default:
			m.keep(b, ref, want, got)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(have)) {
		if wanted[name] {
			continue
		}
		ref := cli.Ref{Backend: b.Name, Server: name}
		if b.Fixed {
			m.reload("%s is one too many", ref)
			continue
		}
		m.remove(b, ref, have[name])
	}
}

// misplaced returns which backup would be used before one of an earlier level, as a clause. HAProxy
// puts added servers last.
func misplaced(b Backend, have map[string]Server) string {
	if !b.Ordered || b.Fixed {
		return ""
	}
	last := -1
	missing := ""
	for _, want := range b.Servers {
		if !want.Backup {
			continue
		}
		got, ok := have[want.Name]
		switch {
		case !ok:
			missing = want.Name
		case missing != "":
			return fmt.Sprintf("%s/%s must be before %s", b.Name, missing, want.Name)
		case got.Order < last:
			return fmt.Sprintf("%s/%s is in the wrong place", b.Name, want.Name)
		default:
			last = got.Order
		}
	}
	return ""
}

// add adds a new server.
func (m *maker) add(b Backend, ref cli.Ref, want conf.Server) {
	options := runtimeOptions(want, m.known)
	if why := m.cannotAdd(b, want, options); why != "" {
		m.reload("%s: %s", ref, why)
		return
	}
	if want.Disabled {
		return // an unused slot
	}
	commands := []cli.Command{cli.On("add server", ref, words(want, options)...)}
	if want.Checked() {
		commands = append(commands, cli.On("enable health", ref)) // its check does not run otherwise
	}
	commands = append(commands, cli.On("enable server", ref))
	if want.Agent() {
		commands = append(commands, cli.On("enable agent", ref), cli.On("set server", ref, "agent", "up")) // its check does not run otherwise
	}
	if !m.rescues(b, want) {
		commands = append(commands, b.probation(ref, want)...)
	}
	if b.DynamicCookie { // computes all cookies again, because HAProxy before 3.0 gives an added server none
		commands = append(commands, cli.EnableDynamicCookie(b.Name))
	}
	m.step(Add, ref, commands...)
}

// cannotAdd returns why adding a server requires a reload; empty if it does not.
func (m *maker) cannotAdd(b Backend, want conf.Server, options []conf.Option) string {
	switch {
	case b.Fixed:
		return "there are too few slots"
	case b.Static || m.known.Closed[b.Name]:
		return "the balance algorithm takes no servers at run time"
	case !m.known.Dynamic():
		return "this version of haproxy takes no servers at run time"
	case b.External && want.Checked():
		return "haproxy runs external checks only for servers in its file"
	}
	for _, o := range options {
		if m.known.Refused[o.Name] {
			return fmt.Sprintf("option %q is refused at run time", o.Name)
		}
		for _, word := range o.Words() {
			if !cli.Word(word) {
				return fmt.Sprintf("option %q cannot be sent to the Runtime API", word)
			}
		}
	}
	if !cli.Name(want.Name) {
		return "its name cannot be sent to the Runtime API"
	}
	return ""
}

// keep corrects the address, weight and state of a server. With an agent check, the agent on the server
// decides about weight and state. The agent check of a drained server is stopped, so that the agent
// cannot enable it again.
func (m *maker) keep(b Backend, ref cli.Ref, want conf.Server, got Server) {
	agent := want.Agent() && want.Weight > 0
	if agent && got.Initial != want.Weight { // the agent reports percentages of the initial weight
		m.reload("%s: with agent-check, haproxy takes weight %d only from its file", ref, want.Weight)
		return
	}
	free := !agent || !got.AgentChecked()
	var commands []cli.Command
	if want.Agent() && !agent && got.AgentChecked() {
		commands = append(commands, cli.On("disable agent", ref))
	}
	if got.Weight != want.Weight && free && !b.KeepsWeight(want, got) {
		m.weigh(b, ref, want, got, commands...)
		commands = nil
	}
	out := got.Admin&(cli.AdminMaint|cli.AdminDrain) != 0 && free && !b.KeepsState(want)
	moves := got.Addr != want.Addr
	kind := Return
	probation := b.probation(ref, want)
	if moves && len(probation) > 0 && serves(got) {
		now, checked := m.spare()
		if !now {
			clause(&m.Remains, "%s keeps its old address until another server is up", ref)
			m.Soon = true
			moves = false
		}
		if !checked {
			probation = nil
		}
	}
	if m.rescues(b, want) {
		probation = nil
		if !moves && !got.Up() && got.Admin&cli.AdminDrain == 0 && !got.InMaint() && got.NotFailing() {
			// Unlike "health up", this lets a single failed check take the server out again.
			commands = append(commands, cli.On("set server", ref, "state", "maint"))
			out = true
		}
	}
	if moves {
		commands = append(commands, cli.SetAddr(ref, want.Addr))
		kind = Move
	}
	if want.Checked() && !got.Watched() && !b.KeepsState(want) {
		// Its checks were stopped by hand, or the commands after its addition were lost.
		commands = append(commands, cli.On("enable health", ref))
		kind = Return
	}
	if out {
		commands = append(commands, cli.On("set server", ref, "state", "ready"))
		kind = Return
	}
	if agent && free {
		commands = append(commands, cli.On("enable agent", ref), cli.On("set server", ref, "agent", "up"))
		kind = Return
	}
	if len(commands) == 0 {
		return
	}
	if (moves || got.InMaint()) && (out || !got.InMaint()) {
		commands = append(commands, probation...)
	}
	m.step(kind, ref, commands...)
}

func (m *maker) weigh(b Backend, ref cli.Ref, want conf.Server, got Server, before ...cli.Command) {
	command := cli.On("set server", ref, "weight", strconv.Itoa(want.Weight))
	if b.Static {
		if want.Weight != 0 && want.Weight != got.Initial {
			m.reload("%s: the balance algorithm takes no weight %d at run time", ref, want.Weight)
			return
		}
		command = cli.On("set server", ref, "weight", map[bool]string{false: "0%", true: "100%"}[want.Weight != 0])
	}
	m.step(Weight, ref, append(before, command)...)
}

// park puts a server into maintenance, and stops its agent check.
func (m *maker) park(ref cli.Ref, got Server) {
	var commands []cli.Command
	if got.AgentChecked() {
		commands = append(commands, cli.On("disable agent", ref))
	}
	if !got.InMaint() {
		commands = append(commands, cli.On("set server", ref, "state", "maint"))
	}
	if len(commands) == 0 {
		return
	}
	n := len(m.Steps)
	m.step(Park, ref, commands...)
	if len(m.Steps) > n && got.Up() && got.NotFailing() {
		m.Steps[n].Healthy = got.Addr
	}
}

// retire disables a server that is now an unused slot.
func (m *maker) retire(b Backend, ref cli.Ref, want conf.Server, got Server) {
	m.park(ref, got)
	if got.Used > 0 {
		m.remains(b, ref, got)
		return
	}
	if got.Addr != want.Addr {
		m.step(Tidy, ref, cli.SetAddr(ref, want.Addr))
	}
}

// remove deletes a server after its drain.
func (m *maker) remove(b Backend, ref cli.Ref, got Server) {
	m.park(ref, got)
	switch {
	case got.Used > 0:
		m.remains(b, ref, got)
		return
	case !m.known.Dynamic(), m.known.Pinned[ref]:
		clause(&m.Remains, "%s stays in maintenance until the next reload", ref)
		return
	case m.known.Busy[ref]:
		clause(&m.Remains, "%s: idle connections", ref)
		m.Soon = true
		return
	}
	commands := []cli.Command{cli.On("del server", ref)}
	if m.known.waits() {
		commands = slices.Insert(commands, 0, cli.WaitRemovable(ref, 100))
	}
	m.step(Delete, ref, commands...)
}

// remains reports a server that still has sessions, and ends them if required.
func (m *maker) remains(b Backend, ref cli.Ref, got Server) {
	overdue := b.Grace == 0 || got.InMaint() && got.Since > b.Grace
	if (b.Force && overdue || slices.Contains(b.Fenced, got.Addr)) && !m.known.Busy[ref] {
		m.step(Kill, ref, cli.On("shutdown sessions server", ref))
	}
	clause(&m.Remains, "%s: %d sessions", ref, got.Used)
	m.Soon = true
}

// Dynamic reports whether HAProxy accepts new servers and weights at runtime with a balance algorithm.
// The arguments are the words of the directives balance and hash-type.
func Dynamic(balance, hashType []string) bool {
	if len(balance) == 0 {
		return true // round robin
	}
	algorithm, _, _ := strings.Cut(balance[0], "(")
	switch algorithm {
	case "roundrobin", "leastconn", "random", "first":
		return true
	case "static-rr":
		return false
	default: // source, uri, url_param, hdr, rdp-cookie, hash: by hash-type
		return len(hashType) > 0 && hashType[0] == "consistent"
	}
}
