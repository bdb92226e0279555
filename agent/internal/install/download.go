package install

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"

	"github.com/gossip/gossip/agent/internal/install/observe"
	"github.com/gossip/gossip/agent/internal/install/protocol"
)

// This file pulls the images of a deploy before its install, while the service still gets traffic.

const downloadFile = ".download"

// errDeferred has no cause, which may have secrets.
var errDeferred = errors.New("the download is incomplete; the install reports the cause")

// downloaded is the last download. It is not in the record, because a release that never reaches
// this host must not displace the images for an undo.
type downloaded struct {
	Format int            `json:"format"`
	Order  protocol.Order `json:"order"`
	// Pulls has whether the pull of each image has succeeded. The install of Order repeats none.
	Pulls map[string]bool `json:"pulls,omitempty"`
	// Added has the pulled images that the host lacked. The next download removes those without an
	// install.
	Added []string `json:"added,omitempty"`
	// AllActive means that the project has no other services or containers than the active ones.
	AllActive bool `json:"all_active,omitempty"`
	// AllSet means that the files use no variable without a value. Each of the two saves a start of
	// Compose.
	AllSet bool `json:"all_set,omitempty"`
}

// lastDownload returns only Added unless that download was for an order.
func (in Installer) lastDownload(order protocol.Order) downloaded {
	d, _ := readState[downloaded](in.path(downloadFile)) // without it, the install pulls
	if d.Order != order {
		return downloaded{Added: d.Added}
	}
	return d
}

// Download pulls the images that Install would pull for a deploy. It changes no container, and no
// file of the service. It returns a RefusedError before the host is drained. After other errors
// than that and a MissingImageError, the install may still succeed.
//
// The pulls run outside the lock and the unit of the service, so they delay no install.
func (in Installer) Download(ctx context.Context, order protocol.Order, value []byte) error {
	if in.Compose+in.Dir == "" || !policyOf(order).Deploys() {
		return nil
	}
	in.Log = io.Discard
	var r *replacement
	var wanted []releaseImage
	err := in.locked(ctx, func(s *state) error {
		j, err := in.admit(order, value, *s)
		if err == nil && !in.skips(ctx, j, *s) {
			r = &replacement{order: j, state: s, download: downloaded{Added: in.lastDownload(j.Order).Added}}
			wanted, err = r.planDownload(ctx, in)
		}
		return err
	})
	if refusal, refused := errors.AsType[protocol.RefusedError](err); refused {
		return refusal
	}
	if err != nil {
		return errDeferred
	}
	if len(wanted) == 0 {
		return nil
	}
	return r.downloadImages(ctx, wanted)
}

// planDownload returns the images to pull.
func (r *replacement) planDownload(ctx context.Context, in Installer) (wanted []releaseImage, err error) {
	if r.order.change, err = in.planFiles(r.order, *r.state); err != nil {
		return nil, err
	}
	if in.Compose == "" {
		return nil, r.order.refusal(r.order.findings)
	}
	if err = in.dockerRuns(ctx); err != nil {
		return nil, err
	}
	if err = r.selectFiles(ctx, in); err != nil {
		return nil, cmp.Or(r.order.refusal(r.order.findings), err)
	}
	if err = r.decide(ctx); err != nil {
		return nil, err
	}
	d := downloaded{Format: stateFormat, Order: r.order.Order, Pulls: map[string]bool{}, AllSet: r.download.AllSet}
	d.AllActive = len(r.inFiles) == len(r.all) && len(without(r.before.Services(), r.all.Names())) == 0
	wanted = where(r.releaseImages(ctx), func(i releaseImage) bool { return i.due })
	for _, i := range wanted {
		if !i.missing && slices.Contains(r.download.Added, i.name) {
			d.Added = append(d.Added, i.name)
		}
	}
	unused := without(r.download.Added, d.Added)
	for _, known := range r.state.Images {
		unused = without(unused, known.Pulled)
	}
	d.Added = append(d.Added, in.removeImages(ctx, unused)...)
	r.download = d
	return wanted, cmp.Or(ctx.Err(), writeState(in.path(downloadFile), d))
}

func (r *replacement) downloadImages(ctx context.Context, wanted []releaseImage) (incomplete error) {
	for _, i := range wanted {
		_, err := r.System.Output(ctx, i.pull())
		r.download.Pulls[i.name] = err == nil
		switch {
		case ctx.Err() != nil: // the next download may have begun
			return errDeferred
		case err != nil && i.missing:
			err = i.failure(err)
			if r.mayHaveSecrets(r.order, *r.state) {
				err = r.conceal(err, r.order.Rollout, cmp.Or(r.order.ID().Key(), r.state.signed.Key))
			}
			return protocol.MissingImageError(err.Error())
		case err != nil:
			incomplete = errDeferred
		case i.missing: // not before: after a failed pull, the user may build the image on the host
			r.download.Added = append(r.download.Added, i.name)
		}
		incomplete = cmp.Or(writeState(r.path(downloadFile), r.download), incomplete)
	}
	return incomplete
}

// dockerRuns uses no command: through docker.socket, that would start a Docker that the user has
// stopped.
func (in Installer) dockerRuns(ctx context.Context) error {
	source := in.System.Observe(observe.Expected{Project: in.Service})
	defer source.Close()
	_, err := source.Read(ctx)
	return err
}
