package setup

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/keyfile"
	"github.com/gossip/gossip/agent/x/invitation"
	"github.com/gossip/gossip/agent/x/suggest"
)

// This file plans how a host enters a cluster. The plan of 'gossip service init' is in
// service_plan.go, and that of its installer in deploy/serviceinit.

// role is what a host is for the cluster of an invitation.
type role int

const (
	joiner  role = iota // it is new in the cluster
	founder             // it founds the cluster; its agent has not started yet
	member              // its agent has run with the name and the key
)

// decision is what follows from the files of a host, without the network.
type decision struct {
	role       role
	move       bool                  // the host belongs to another cluster
	invitation invitation.Invitation // to store
	seeds      []string              // that the agent will use
	otherKey   bool                  // the host keeps its keys, which lack that of the invitation
}

// decide determines the role of the host, whether it must leave another cluster, and which
// invitation it stores. It returns an error if the host or its settings contradict the invitation.
func decide(h host, inv invitation.Invitation, opts Options) (decision, error) {
	if err := checkSettings(h, inv, opts); err != nil {
		return decision{}, err
	}

	presentName := h.cfg.Cluster
	if h.stored != nil {
		presentName = h.stored.Cluster
	}
	sameName := presentName == inv.Cluster
	sameStore := h.stored != nil && h.stored.Store == inv.Store // the store ID identifies a cluster
	d := decision{invitation: inv}

	// The host moves if its agent has run with other keys or another cluster name. If it has no
	// keyring, only the stored invitation can show that the cluster is the same.
	unproven := h.keyring == keyringFree && !sameStore
	ranElsewhere := h.agentHasRun && (!sameName || unproven)
	d.move = h.keyring == keyringForeign || ranElsewhere

	// A move requires -move, unless the agent still waits for a cluster of this name to be founded.
	// Such a host, for example a clone of a machine image, has an invitation but was never a member.
	onlyInvited := h.status.unfounded && sameName
	if d.move && !opts.Move && !onlyInvited {
		return d, otherCluster(presentName, inv, sameStore, opts)
	}

	keepsKeys := !d.move && h.keyring == keyringMatches
	d.role = h.roleIn(inv, keepsKeys, opts)

	hasKey := slices.ContainsFunc(h.keys, func(key []byte) bool { return bytes.Equal(key, inv.Key) })
	d.otherKey = h.keyring == keyringMatches && !hasKey

	staysInCluster := sameName && keepsKeys
	if staysInCluster && h.prefersStoredInvitation(d, opts) {
		d.invitation = *h.stored
	}

	// -seed replaces the seeds of the invitation, unless the stored one already has them all.
	if len(opts.Seeds) > 0 {
		d.invitation.Seeds = opts.Seeds
		if sameStore && hasAllSeeds(*h.stored, opts.Seeds) {
			d.invitation.Seeds = h.stored.Seeds // a founder may have added itself
		}
	}

	d.seeds = h.cfg.RetryJoin
	if len(d.seeds) == 0 {
		d.seeds = d.invitation.Seeds
	}
	return d, nil
}

// roleIn returns the role of the host in the cluster of an invitation. keepsKeys means that its
// keyring already belongs to that cluster, and stays.
func (h host) roleIn(inv invitation.Invitation, keepsKeys bool, opts Options) role {
	switch {
	case h.founderMark == inv.Store:
		// An earlier run has left the mark, which the agent removes once it has founded the cluster.
		return founder
	case h.agentHasRun && keepsKeys:
		return member
	case opts.Found:
		return founder
	}
	return joiner
}

// prefersStoredInvitation reports whether a host that stays in its cluster keeps the invitation that it
// has. Usually the new invitation replaces it, because that may have better seeds.
func (h host) prefersStoredInvitation(d decision, opts Options) bool {
	if h.stored == nil || opts.rebuild != nil {
		return false
	}
	if d.otherKey {
		return true // the key of the new invitation was rotated out, so the stored one is in fact newer
	}

	// An agent that works is not worth a restart for seeds that may be dead. If it is ready but alone,
	// the command lets it contact the new seeds while it waits.
	return h.status.connected() || (h.status.ready && !opts.NoWait)
}

// hasAllSeeds reports whether an invitation lists each of the seeds.
func hasAllSeeds(inv invitation.Invitation, seeds []string) bool {
	for _, seed := range seeds {
		if !slices.Contains(inv.Seeds, seed) {
			return false
		}
	}
	return true
}

// checkSettings returns an error if the operator's settings contradict the invitation or the
// options, or if a seed is invalid.
func checkSettings(h host, inv invitation.Invitation, opts Options) error {
	switch {
	case h.cfg.EncryptKey != "":
		return fmt.Errorf("an invited agent keeps its keys in a keyring file; remove encrypt_key from %s", h.origins["encrypt_key"])
	case h.cfg.Cluster != "" && h.cfg.Cluster != inv.Cluster:
		return fmt.Errorf("cluster = %q in %s contradicts %s; remove that setting",
			h.cfg.Cluster, h.origins["cluster"], describe(inv.Cluster))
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

// otherCluster returns the error for a host that would need -move, with the advice for its likely
// situation. name is that of its present cluster.
func otherCluster(name string, inv invitation.Invitation, sameStore bool, opts Options) error {
	const move = "add -move: the host then leaves its cluster, and keeps a copy of its entries"
	switch {
	case name == "" && inv.Cluster != "":
		return errors.New("an agent has run on this host already, alone or in a cluster without a name. " +
			"If its service was only started too early, or to change the cluster, " + move)
	case opts.Found:
		return fmt.Errorf("this host belongs to %s already, and '%s' invites others to it. "+
			"To create a new one, %s", describe(name), suggest.Command("gossip invite"), move)
	case sameStore && name == inv.Cluster:
		return errors.New("this host belongs to that cluster, but has never had the key of this invitation. " +
			"If the invitation is old, the host does not need it. If the host has missed a change of the key, add -move")
	case name == inv.Cluster:
		return errors.New("this host has used keys that differ from the invitation's key. " +
			"If 'gossip init' ran again on a reinstalled host, " +
			"it has created a second, empty cluster: run '" +
			suggest.Command("gossip invite") + "' here, " +
			"and '" + suggest.Command("gossip join -move") +
			"' with that invitation on the reinstalled host. " +
			"Only if this host is in the wrong cluster, or has missed a change of the key, " + move)
	}
	return fmt.Errorf("this host belongs to %s, and the invitation is to %s. To move the host, %s",
		describe(name), describe(inv.Cluster), move)
}

func describe(cluster string) string {
	if cluster == "" {
		return "a cluster without a name"
	}
	return fmt.Sprintf("the cluster %q", cluster)
}

// plan is all that changes before the service starts.
type plan struct {
	files      []file                // in the order of writing
	leave      bool                  // the agent must first leave its present cluster
	alone      bool                  // the host joins, but has no other seed than itself
	contacts   []string              // for an agent that must find a peer, and may not have these seeds
	invitation invitation.Invitation // with the key that encrypts
	notes      []string

	installation installation // only with an installer
}

func (p plan) changesFiles() bool { return len(p.files) > 0 || p.installation.needed() }

// file is the new content of a path.
type file struct {
	path   string
	data   []byte // nil removes it
	secret bool   // only the user of the agent may read it
	// rootMode, unless 0, gives the file this mode and the owner root, whatever it had before.
	rootMode fs.FileMode
}

// makePlan returns the files to write, and the invitation of the host. found is what the network
// has shown about the seeds.
func makePlan(h host, d decision, found survey, opts Options) (plan, error) {
	p := plan{
		leave:      d.move,
		alone:      d.role == joiner && found.onlySelf,
		invitation: d.invitation,
		notes:      notesForUser(h, d, opts),
	}
	settings := h.options(opts)

	// Choose the address to advertise. A member keeps its address. A host that joins with NoStart
	// gets none, because its files may go into a machine image for other hosts.
	choosesAddress := d.role == founder || (d.role == joiner && !opts.NoStart)
	if choosesAddress {
		if err := h.checkCopiedAddress(opts); err != nil {
			return p, err
		}
		addr, implied, err := h.address(found.sources)
		if err != nil {
			return p, err
		}
		if !implied { // the agent would not find this address by itself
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
	} else if d.move && d.role == joiner && found.site == "" && h.ownSetting("datacenter") {
		// The line has the name of the former cluster's site. Without it, the agent asks its new cluster.
		settings = append(settings, setting{"datacenter", ""})
	}

	err := p.addFiles(h, d, settings, opts)
	return p, err
}

// addFiles adds the files that must change to p.files, in the order of writing. The invitation is
// written after the marker files and the keyring, because a repeated Init takes it as the sign that
// the cluster is founded.
func (p *plan) addFiles(h host, d decision, settings []setting, opts Options) error {
	text, err := p.invitation.Encode()
	if err != nil {
		return err
	}
	addSecret := func(path string, data []byte) {
		p.files = append(p.files, file{path: path, data: data, secret: true})
	}
	addRemoval := func(path string) {
		p.files = append(p.files, file{path: path})
	}

	// The marks tell the next agent that the host has moved, or that it founds the cluster.
	// A rebuild must have no founder's mark, because it founds only after the entries are restored.
	store := p.invitation.Store
	rebuilds := opts.rebuild != nil
	if d.move {
		addSecret(h.paths.moveMark, []byte(store))
	}
	switch {
	case d.role == founder && h.founderMark != store && !rebuilds:
		addSecret(h.paths.founderMark, []byte(store))
	case h.founderMark != "" && (h.founderMark != store || rebuilds):
		// The existing mark is for another cluster, or this is a rebuild.
		addRemoval(h.paths.founderMark)
	}

	if d.move || h.keyring != keyringMatches {
		keys := [][]byte{p.invitation.Key}
		if rebuilds {
			keys = append(keys, opts.rebuild.MoreKeys...)
		}
		addRemoval(keyfile.HistoryPath(h.paths.keyring))
		addSecret(h.paths.keyring, keyfile.Encode(keys...))
	} else {
		// The keyring stays. The invitation that the caller gets has the keyring's primary key. The
		// file keeps the original key, because text is already encoded.
		p.invitation.Key = h.keys[0]
	}

	if !h.stores(text) || h.foreignOwner {
		addSecret(h.paths.invitation, []byte(text+"\n"))
	}
	if next := h.settingsText(settings); next != h.settings {
		p.files = append(p.files, file{path: h.paths.settings, data: []byte(next)})
	}
	return nil
}

// takesSite reports whether the host gets the name of a seed's site. Only one that is new in the cluster
// does: the clients of a member rely on the name that it has.
func (h host) takesSite(d decision, site string) bool {
	newInCluster := !h.agentHasRun || d.move
	setByOperator := h.origins["datacenter"] != "" && !h.ownSetting("datacenter")
	if !newInCluster || setByOperator {
		return false
	}
	return config.CheckDatacenter(site) == nil && !strings.EqualFold(site, h.cfg.Datacenter)
}

// founderSeeds adds the address of the founder if it needs that: an agent with seeds is not ready
// before one of them has answered.
func (h host) founderSeeds(seeds []string, addr netip.AddrPort, found survey) ([]string, error) {
	replaced := len(h.cfg.RetryJoin) > 0 // then found describes retry_join, and not the seeds
	listsFounder := (found.self && !replaced) || slices.Contains(seeds, addr.String())
	switch {
	case replaced && !found.self && !slices.ContainsFunc(h.cfg.RetryJoin, config.IsSeedCommand):
		return nil, fmt.Errorf("retry_join in %s lists only other hosts; add %s, or remove that setting",
			h.origins["retry_join"], addr)
	case len(seeds) > 0 && listsFounder:
		return seeds, nil
	case addr.Port() == 0:
		return nil, errors.New("other hosts cannot find port 0; name a port with -bind")
	}
	return append(slices.Clone(seeds), addr.String()), nil
}

// stores reports whether the host has the invitation with this text.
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

	// IPv4 is preferred. The choice is left to the agent only if there is a single, private
	// address.
	candidates := h.candidates
	if slices.ContainsFunc(candidates, netip.Addr.Is4) {
		candidates = slices.DeleteFunc(slices.Clone(candidates), netip.Addr.Is6)
	}
	onePrivate := len(candidates) == 1 && candidates[0].IsPrivate()
	sources = slices.Compact(slices.SortedFunc(slices.Values(sources), netip.Addr.Compare))

	switch {
	case len(sources) == 1:
		// All routes to the seeds use the same address.
		implied = onePrivate && sources[0] == candidates[0]
		return netip.AddrPortFrom(sources[0], h.bind.Port()), implied, nil
	case onePrivate:
		return netip.AddrPortFrom(candidates[0], h.bind.Port()), true, nil
	case len(candidates) == 0:
		return addr, false, errors.New("this host has no address in a network; name one with -bind")
	case len(candidates) == 1:
		return addr, false, fmt.Errorf("this host has only a public address; to use it, add -advertise %s", candidates[0])
	}
	return addr, false, fmt.Errorf("this host has several addresses: %s; "+
		"name the one for the cluster with -advertise, or with -bind to listen only there",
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
	return fmt.Errorf("advertise in %s is %s, which this host does not have; "+
		"name its address with -advertise, or remove that line", h.origins["advertise"], addr)
}

// ownSetting reports whether a setting is in the file of this package.
func (h host) ownSetting(key string) bool {
	return strings.HasPrefix(h.origins[key], "'"+h.paths.settings+"'")
}

// notesForUser returns a note for each result that the user may not expect, such as a setting that
// overrides the invitation.
func notesForUser(h host, d decision, opts Options) (notes []string) {
	if len(h.cfg.RetryJoin) > 0 {
		notes = append(notes, fmt.Sprintf("retry_join in %s replaces the seeds of the invitation.", h.origins["retry_join"]))
	}
	if err := h.checkCopiedAddress(opts); err != nil && d.role == member {
		notes = append(notes, "Unless other hosts reach this one through NAT: "+err.Error()+".")
	}
	if d.otherKey && d.role == member && opts.NeedPeer {
		notes = append(notes, "The invitation has another key than this host, which keeps its own. If the key was replaced, "+
			"the invitation admits no new host; '"+suggest.Command("gossip invite")+"' prints a new one.")
	}
	if h.cfg.AcceptsPlaintext() {
		notes = append(notes, fmt.Sprintf("encrypt_mode in %s lets hosts without the key join.", h.origins["encrypt_mode"]))
	}

	// The first run restricts local users, if the system supports that, and no setting does so yet.
	unrestricted := h.firstRun() && h.cfg.RPCAuth == "" && h.cfg.DefaultLevel == ""
	if unrestricted && !h.knowsOperators() {
		notes = append(notes, "All users of this host can operate the cluster. "+
			"To restrict them, set default_level, and use tokens.")
	} else if unrestricted && h.agentHasRun {
		users := "Local users outside admin_group"
		if h.installer != nil {
			users = "Local users other than administrators"
		}
		notes = append(notes, users+" can now only read members, services and the names of keys. "+
			"To let them read values again, set default_level = \"read\"; to register services, too, set \"write\".")
	}

	ambiguousAddress := !h.advertise.IsValid() && len(h.candidates) > 1
	if opts.NoStart && d.role == joiner && ambiguousAddress {
		notes = append(notes, "This host has several addresses. The agent chooses one, unless you add -advertise or -bind.")
	}
	if opts.NoStart && d.move {
		notes = append(notes, "Unless the agent has left with 'gossip leave', its old cluster lists it as failed.")
	}
	return notes
}
