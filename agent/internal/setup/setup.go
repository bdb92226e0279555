// Package setup makes a host the founder or a member of a cluster. It writes the settings, the
// invitation and the keyring, and starts the service. On Windows and macOS, it can also create that.
//
// All checks precede the first change. The service is stopped while its files change, and they are
// written in an order that lets a second run finish the work of a killed one.
package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/x/invitation"
)

// DefaultTimeout covers the time in which members find a rebuilt seed.
const DefaultTimeout = time.Minute

// Options describe the host. The zero value joins with the directories of the package.
type Options struct {
	// Found makes the host found the cluster, unless it is a member already. If no seed of the
	// invitation leads to this host, it becomes a further seed.
	Found bool

	ConfigDir, DataDir    string
	Node, Bind, Advertise string   // settings; "" keeps the present ones
	Seeds                 []string // replace those of the invitation

	// Service creates and starts the service on Windows and macOS, with the paths of package
	// osservice. Elsewhere it changes nothing.
	Service bool

	DNS     bool // forward the zone from systemd-resolved to the agent
	Move    bool // leave another cluster
	NoStart bool // only write files
	NoWait  bool // wait neither for a seed nor for the agent
	// NeedPeer also waits for another live member. A ready agent may be alone, and so have joined nothing.
	NeedPeer bool

	Timeout time.Duration // for a seed, and again for the agent; 0 is DefaultTimeout
	Token   string        // for an agent that requires one
	// Note receives what the user should know meanwhile. It may be nil.
	Note func(text string)

	rebuild   *Lost     // see Rebuild
	installer installer // for Service; locate sets it
}

// Result describes the host after Run.
type Result struct {
	// Invitation is that of the host, with the key that encrypts now.
	Invitation invitation.Invitation
	ConfigDir  string
	Agent      client.Config // connects to the agent
	Changed    bool          // a file was written, or a service was started
	Members    int           // live members; 0 with NoStart and NoWait
}

// Init founds a cluster with a new key. A host that has an invitation to a cluster of this name keeps
// it, and does not found again. If the command has waited for the agent, the result has its present seeds.
func Init(ctx context.Context, name string, opts Options) (Result, error) {
	result, err := run(ctx, opts, func(h host) (inv invitation.Invitation, founds bool, err error) {
		if h.stored != nil && h.stored.Cluster == name {
			return *h.stored, false, nil
		}
		inv, err = invitation.New(name, nil)
		return inv, true, err
	})
	if err != nil || result.Members == 0 {
		return result, err
	}

	// The stored seeds may be addresses that no member has any more.
	if inv, err := invite(ctx, result.Agent, opts.Seeds); err == nil {
		result.Invitation = inv
	} else if opts.Note != nil {
		opts.Note(fmt.Sprintf("The seeds of this invitation may be outdated, because 'gossip invite' fails: %v.", err))
	}
	return result, nil
}

// Run founds or joins the cluster of an invitation, and returns when the agent is ready. If the agent
// has started, an error leaves it running. Otherwise it leaves the host as it was.
func Run(ctx context.Context, inv invitation.Invitation, opts Options) (Result, error) {
	return run(ctx, opts, func(host) (invitation.Invitation, bool, error) { return inv, opts.Found, nil })
}

// run sets up the host for Init, Run and Rebuild: it makes all checks, writes the files, starts the
// agent, and with Options.DNS sets up the resolver. choose gets the inspected host, and returns the
// invitation to use, and whether the host founds that cluster.
func run(
	ctx context.Context, opts Options, choose func(host) (inv invitation.Invitation, founds bool, err error),
) (Result, error) {
	opts.Timeout = cmp.Or(opts.Timeout, DefaultTimeout)
	if opts.Note == nil {
		opts.Note = func(string) {}
	}
	if err := opts.locate(); err != nil {
		return Result{}, unchanged(err)
	}

	unlock, err := lockDir(opts.ConfigDir)
	if err != nil {
		return Result{}, unchanged(err)
	}
	defer unlock()

	// Make the plan, without changing anything.
	h, err := inspect(ctx, opts)
	if err != nil {
		return Result{}, unchanged(err)
	}
	var inv invitation.Invitation
	if inv, opts.Found, err = choose(h); err != nil {
		return Result{}, unchanged(err)
	}
	p, err := prepare(ctx, h, inv, opts)
	if err != nil {
		return Result{}, unchanged(err)
	}
	for _, note := range p.notes {
		opts.Note(note)
	}

	// Carry it out.
	result := Result{Invitation: p.invitation, ConfigDir: opts.ConfigDir, Agent: h.agent, Changed: p.changesFiles()}
	if opts.NoStart {
		_, err := h.write(p.files)
		return result, unchanged(err)
	}

	result.Changed = result.Changed || !h.service.active || !h.service.enabled
	result.Members, err = h.start(ctx, p, opts)
	result.Agent = h.connection()
	if err != nil || !opts.DNS {
		return result, err
	}

	changed, err := h.forwardDNS(ctx, opts)
	result.Changed = result.Changed || changed
	return result, err
}

// prepare makes all checks, and returns the plan.
func prepare(ctx context.Context, h host, inv invitation.Invitation, opts Options) (p plan, err error) {
	var lacks installation
	if h.installer != nil {
		if lacks, err = h.planInstallation(ctx, opts); err != nil {
			return plan{}, err
		}
	}

	if err := h.readKeyring(inv, opts); err != nil {
		return plan{}, err
	}
	d, err := decide(h, inv, opts)
	if err != nil {
		return plan{}, err
	}

	// A member that already runs beside another program must be able to repeat its command. With
	// NoStart, the files may be for another host.
	if d.role != member && !opts.NoStart {
		if err := h.checkDefaultPorts(); err != nil {
			return plan{}, err
		}
	}

	var found survey
	if d.role != member { // a member needs no seed to accept it
		if found, err = h.survey(ctx, d, opts); err != nil {
			return plan{}, err
		}
	}

	p, err = makePlan(h, d, found, opts)
	p.installation = lacks
	if d.role == member && opts.NeedPeer && !h.status.connected() {
		// The member is not known to have a peer, so it will be asked to join the seeds. Drop the seeds
		// that are commands instead of addresses.
		p.contacts = slices.DeleteFunc(slices.Concat(opts.Seeds, inv.Seeds), config.IsSeedCommand)
	}
	return p, err
}

// unchanged adds "Nothing was changed" to an error, unless an undo has failed. err may be nil.
func unchanged(err error) error {
	if err == nil || errors.Is(err, errUndo) {
		return err
	}
	return fmt.Errorf("%w. Nothing was changed", err)
}
