package setup

import (
	"bytes"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/keyfile"
	"github.com/gossip/gossip/agent/invitation"
)

// role is what a host is for the cluster of an invitation.
type role int

const (
	joiner  role = iota
	founder      // its agent has not started yet
	member       // its agent has run with the name and the key
)

// decision is what follows from the files of a host, without the network.
type decision struct {
	role       role
	move       bool                  // the host belongs to another cluster
	invitation invitation.Invitation // to store
	seeds      []string              // that the agent will use
	otherKey   bool                  // the host keeps its keys, which lack that of the invitation
}

// decide returns an error if the host or its settings contradict the invitation.
func decide(h host, inv invitation.Invitation, opts Options) (decision, error) {
	if err := checkSettings(h, inv, opts); err != nil {
		return decision{}, err
	}
	name := h.cfg.Cluster
	if h.stored != nil {
		name = h.stored.Cluster
	}
	sameStore := h.stored != nil && h.stored.Store == inv.Store
	d := decision{invitation: inv}
	d.move = h.keyring == keyringForeign || h.used && (name != inv.Cluster || h.keyring == keyringFree && !sameStore)
	switch {
	// An agent that waits for its founding has only had an invitation, as in a clone of an image.
	case d.move && !opts.Move && (!h.status.unfounded || name != inv.Cluster):
		return d, otherCluster(name, inv, sameStore, opts)
	case h.used && !d.move && h.keyring == keyringMatches && h.mark != inv.Store:
		d.role = member
	case opts.Found || h.mark == inv.Store:
		d.role = founder
	}
	// A new invitation may have better seeds for an agent that waits. One with a retired key is older. A ready
	// agent is not restarted for seeds that may be dead: if it is alone, the command contacts them.
	d.otherKey = h.keyring == keyringMatches && !slices.ContainsFunc(h.keys, func(key []byte) bool { return bytes.Equal(key, inv.Key) })
	settled := h.status.connected() || h.status.ready && !opts.NoWait
	if h.stored != nil && opts.rebuild == nil && !d.move && name == inv.Cluster && h.keyring == keyringMatches && (settled || d.otherKey) {
		d.invitation = *h.stored
	}
	if len(opts.Seeds) > 0 {
		d.invitation.Seeds = opts.Seeds
		if sameStore && !slices.ContainsFunc(opts.Seeds, func(seed string) bool { return !slices.Contains(h.stored.Seeds, seed) }) {
			d.invitation.Seeds = h.stored.Seeds // a founder may have added itself
		}
	}
	d.seeds = h.cfg.RetryJoin
	if len(d.seeds) == 0 {
		d.seeds = d.invitation.Seeds
	}
	return d, nil
}

func checkSettings(h host, inv invitation.Invitation, opts Options) error {
	switch {
	case h.cfg.EncryptKey != "":
		return fmt.Errorf("an invited agent keeps its keys in a keyring file; remove encrypt_key from %s", h.origins["encrypt_key"])
	case h.cfg.Cluster != "" && h.cfg.Cluster != inv.Cluster:
		return fmt.Errorf("cluster = %q in %s contradicts %s; remove that setting", h.cfg.Cluster, h.origins["cluster"], describe(inv.Cluster))
	}
	for _, o := range h.options(opts) {
		if origin := h.origins[o.key]; origin != "" && !h.ownSetting(o.key) {
			return fmt.Errorf("%s is set to another value in %s; remove that setting, or the option", o.key, origin)
		}
	}
	for i, text := range slices.Concat(opts.Seeds, inv.Seeds) {
		if _, err := config.ParseSeed(text, 0); err != nil {
			return fmt.Errorf("seed %d is invalid: %w", i+1, err)
		}
	}
	return nil
}

func otherCluster(name string, inv invitation.Invitation, sameStore bool, opts Options) error {
	const move = "add -move: the host then leaves its cluster, and keeps a copy of its entries"
	switch {
	case name == "" && inv.Cluster != "":
		return errors.New("an agent has run on this host already, alone or in a cluster without a name. " +
			"If its service was only started too early, or to change the cluster, " + move)
	case opts.Found:
		return fmt.Errorf("this host belongs to %s already, and 'gossip invite' invites others to it. To found a new one, %s", describe(name), move)
	case sameStore && name == inv.Cluster:
		return errors.New("this host belongs to that cluster, but has never had the key of this invitation. If the invitation is old, " +
			"the host does not need it. If the host has missed a change of the key, add -move")
	case name == inv.Cluster:
		return errors.New("this host has run with other keys than that of the invitation. If 'gossip init' ran again on a reinstalled host, " +
			"it has founded a second, empty cluster: run 'gossip invite' here, and 'gossip join -move' with that invitation on the reinstalled host. " +
			"Only if this host is in the wrong cluster, or has missed a change of the key, " + move)
	}
	return fmt.Errorf("this host belongs to %s, and the invitation is to %s. To move the host, %s", describe(name), describe(inv.Cluster), move)
}

func describe(cluster string) string {
	if cluster == "" {
		return "a cluster without a name"
	}
	return fmt.Sprintf("the cluster %q", cluster)
}

// plan is all that changes before the service starts.
type plan struct {
	files      []file // in the order of writing
	leave      bool
	alone      bool                  // the host joins, but has no other seed than itself
	contacts   []string              // for an agent that must find a peer, and may not have these seeds
	invitation invitation.Invitation // with the key that encrypts
	notes      []string
}

// file is the new content of a path.
type file struct {
	path   string
	data   []byte // nil removes it
	secret bool   // only the user of the agent may read it
}

// makePlan lists the files that differ. The invitation follows the mark and the keyring, because a
// second Init takes it as the sign that the cluster is founded.
func makePlan(h host, d decision, found survey, opts Options) (plan, error) {
	p := plan{
		leave:      d.move,
		alone:      d.role == joiner && found.onlySelf,
		invitation: d.invitation,
		notes:      respected(h, d, opts),
	}
	settings := h.options(opts)
	if d.role == founder || d.role == joiner && !opts.NoStart { // an image may run on another host
		if err := h.checkCopiedAddress(opts); err != nil {
			return p, err
		}
		addr, implied, err := h.address(found.sources)
		if err != nil {
			return p, err
		}
		if !implied {
			settings = append(settings, setting{"advertise", h.advertiseSetting(addr)})
		}
		if d.role == founder {
			if p.invitation.Seeds, err = h.founderSeeds(d.invitation.Seeds, addr, found); err != nil {
				return p, err
			}
		}
	}
	if h.takesSite(d, found.site) {
		settings = append(settings, setting{"datacenter", found.site})
	}
	text, err := p.invitation.Encode()
	if err != nil {
		return p, err
	}
	if d.move {
		p.files = append(p.files, file{h.paths.moveMark, []byte(p.invitation.Store), true})
	}

	switch store := p.invitation.Store; {
	case d.role == founder && h.mark != store && opts.rebuild == nil:
		p.files = append(p.files, file{h.paths.mark, []byte(store), true})
	case h.mark != "" && (h.mark != store || opts.rebuild != nil):
		p.files = append(p.files, file{path: h.paths.mark})
	}
	if d.move || h.keyring != keyringMatches {
		keys := [][]byte{p.invitation.Key}
		if opts.rebuild != nil {
			keys = append(keys, opts.rebuild.MoreKeys...)
		}
		p.files = append(p.files, file{path: keyfile.HistoryPath(h.paths.keyring)}, file{h.paths.keyring, keyfile.Encode(keys...), true})
	} else {
		p.invitation.Key = h.keys[0]
	}
	if !h.stores(text) || h.foreignOwner {
		p.files = append(p.files, file{h.paths.invitation, []byte(text + "\n"), true})
	}
	if next := h.settingsText(settings); next != h.settings {
		p.files = append(p.files, file{path: h.paths.settings, data: []byte(next)})
	}
	return p, nil
}

// takesSite reports whether the host gets the name of a seed's site. Only one that is new in the cluster
// does: the clients of a member rely on the name that it has.
func (h host) takesSite(d decision, site string) bool {
	free := h.origins["datacenter"] == "" || h.ownSetting("datacenter")
	return (!h.used || d.move) && free && config.CheckDatacenter(site) == nil && !strings.EqualFold(site, h.cfg.Datacenter)
}

// founderSeeds adds the address of the founder if it needs that: an agent with seeds is not ready
// before one of them has answered.
func (h host) founderSeeds(seeds []string, addr netip.AddrPort, found survey) ([]string, error) {
	replaced := len(h.cfg.RetryJoin) > 0
	switch {
	case replaced && !found.self && !slices.ContainsFunc(h.cfg.RetryJoin, config.IsSeedCommand):
		return nil, fmt.Errorf("retry_join in %s lists only other hosts; add %s, or remove that setting", h.origins["retry_join"], addr)
	case len(seeds) > 0 && (found.self && !replaced || slices.Contains(seeds, addr.String())):
		return seeds, nil
	case addr.Port() == 0:
		return nil, errors.New("other hosts cannot find port 0; name a port with -bind")
	}
	return append(slices.Clone(seeds), addr.String()), nil
}

func (h host) stores(text string) bool {
	if h.stored == nil {
		return false
	}
	stored, err := h.stored.Encode()
	return err == nil && stored == text
}

// address returns the address of the agent for other hosts. implied means that the agent finds it
// without a further setting. sources are the addresses from which the host reaches the seeds.
func (h host) address(sources []netip.Addr) (addr netip.AddrPort, implied bool, err error) {
	if h.advertise.IsValid() {
		return h.advertise, true, nil
	}
	candidates := h.candidates
	if slices.ContainsFunc(candidates, netip.Addr.Is4) {
		candidates = slices.DeleteFunc(slices.Clone(candidates), netip.Addr.Is6)
	}
	only := len(candidates) == 1 && candidates[0].IsPrivate()
	sources = slices.Compact(slices.SortedFunc(slices.Values(sources), netip.Addr.Compare))
	switch {
	case len(sources) == 1:
		return netip.AddrPortFrom(sources[0], h.bind.Port()), only && sources[0] == candidates[0], nil
	case only:
		return netip.AddrPortFrom(candidates[0], h.bind.Port()), true, nil
	case len(candidates) == 0:
		return addr, false, errors.New("this host has no address in a network; name one with -bind")
	case len(candidates) == 1:
		return addr, false, fmt.Errorf("this host has only a public address; to use it, add -advertise %s", candidates[0])
	}
	return addr, false, fmt.Errorf("this host has several addresses: %s; name the one for the cluster with -advertise, or with -bind to listen only there",
		strings.Trim(fmt.Sprint(candidates), "[]"))
}

// advertiseSetting names the interface of an address if possible. Then the setting stays right when the
// address changes, and in a clone.
func (h host) advertiseSetting(addr netip.AddrPort) string {
	text := addr.String()
	if template, ok := h.templates[addr.Addr()]; ok {
		text = fmt.Sprintf("%s:%d", template, addr.Port())
	}
	return strings.TrimSuffix(text, ":"+strconv.Itoa(config.DefaultBindPort))
}

// checkCopiedAddress returns an error if an earlier run has saved an address that this host lacks.
// Only the operator knows whether it is forwarded here, or is that of the host from which the files are.
func (h host) checkCopiedAddress(opts Options) error {
	addr := h.advertise.Addr()
	if opts.Advertise != "" || !h.ownSetting("advertise") || addr.IsLoopback() || slices.Contains(h.candidates, addr) {
		return nil
	}
	return fmt.Errorf("advertise in %s is %s, which this host does not have; name its address with -advertise, or remove that line", h.origins["advertise"], addr)
}

// ownSetting reports whether a setting is in the file of this package.
func (h host) ownSetting(key string) bool {
	return strings.HasPrefix(h.origins[key], "'"+h.paths.settings+"'")
}

// respected describes what is not as a user of the command may expect.
func respected(h host, d decision, opts Options) (notes []string) {
	if len(h.cfg.RetryJoin) > 0 {
		notes = append(notes, fmt.Sprintf("retry_join in %s replaces the seeds of the invitation.", h.origins["retry_join"]))
	}
	if err := h.checkCopiedAddress(opts); err != nil && d.role == member {
		notes = append(notes, "Unless other hosts reach this one through NAT: "+err.Error()+".")
	}
	if d.otherKey && d.role == member && opts.NeedPeer {
		notes = append(notes, "The invitation has another key than this host, which keeps its own. If the key was replaced, "+
			"the invitation admits no new host; 'gossip invite' prints a new one.")
	}
	if h.cfg.AcceptsPlaintext() {
		notes = append(notes, fmt.Sprintf("encrypt_mode in %s lets hosts without the key join.", h.origins["encrypt_mode"]))
	}
	if open := h.settings == "" && h.cfg.RPCAuth == "" && h.cfg.DefaultLevel == ""; open && h.operators == "" {
		notes = append(notes, "All users of this host can operate the cluster. To restrict them, set default_level, and use tokens.")
	} else if open && h.used {
		notes = append(notes, "Local users outside admin_group can now only read. To let them register services again, set default_level = \"write\".")
	}
	if opts.NoStart && d.role == joiner && !h.advertise.IsValid() && len(h.candidates) > 1 {
		notes = append(notes, "This host has several addresses. The agent chooses one, unless you add -advertise or -bind.")
	}
	if opts.NoStart && d.move {
		notes = append(notes, "Unless the agent has left with 'gossip leave', its old cluster lists it as failed.")
	}
	return notes
}
