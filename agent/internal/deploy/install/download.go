package install

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"

	"github.com/gossip/gossip/agent/internal/deploy/install/observe"
	"github.com/gossip/gossip/agent/internal/deploy/install/protocol"
)

// This file pulls the images of a deploy before its install, while the service still gets traffic.

const downloadFile = ".download"

// errDeferred leaves a failure to the install. It omits the cause, which may have secrets.
var errDeferred = errors.New("the download is incomplete; the install reports the cause")

// downloaded is the result of the last download. It has its own file, because in the install record
// a release that never reaches this host would displace the images for an undo.
type downloaded struct {
	Format int            `json:"format"`
	Order  protocol.Order `json:"order"`
	// Pulls has whether the pull of each image has succeeded. The install of Order repeats none.
	Pulls map[string]bool `json:"pulls,omitempty"`
	// Added has the pulled images that the host lacked. The next download removes those that no
	// install has used.
	Added []string `json:"added,omitempty"`
	// AllActive means that the project has no other services or containers than the active ones.
	// That saves the install a start of Compose.
	AllActive bool `json:"all_active,omitempty"`
	// Hiding is the result of findHidingVolumes, or nil if the download has compared no images.
	Hiding []hidingVolume `json:"hiding,omitzero"`
}

// lastDownload returns the result of the last download if that was for the given order. Otherwise
// only the field Added is set.
func (in Installer) lastDownload(order protocol.Order) downloaded {
	d, _ := readState[downloaded](in.path(downloadFile)) // without it, the install pulls
	d.Order.Timeout = order.Timeout                      // the agent gives it only to the install
	if d.Order != order {
		return downloaded{Added: d.Added}
	}
	return d
}

// Download pulls the images of a deploy in advance, while the host still takes traffic. It changes no
// container, and no file of the service. After a RefusedError or a MissingImageError, the deploy fails
// on this host without draining it. After any other error, the install may still succeed.
//
// The pulls run outside the lock and the unit of the service, so they delay no install.
func (in Installer) Download(ctx context.Context, order protocol.Order, value []byte) error {
	onlyRunsProgram := in.Compose == "" && in.Dir == ""
	if onlyRunsProgram || !policyOf(order).Deploys() {
		return nil
	}
	in.Log = io.Discard

	// Plan under the lock, as an install would.
	var r *replacement
	var wanted []releaseImage
	err := in.locked(ctx, func(s *state) error {
		j, err := in.admit(order, value, *s)
		if err != nil {
			return err
		}
		if in.skips(ctx, j, *s) {
			return nil
		}

		r = &replacement{order: j, state: s, download: downloaded{Added: in.lastDownload(j.Order).Added}}
		wanted, err = r.planDownload(ctx, in)
		return err
	})
	if refusal, refused := errors.AsType[protocol.RefusedError](err); refused {
		return refusal
	}
	if err != nil {
		return errDeferred // leave the problem to the install
	}

	if r == nil || in.Compose == "" {
		return nil
	}

	incomplete := r.downloadImages(ctx, wanted)
	if _, missing := errors.AsType[protocol.MissingImageError](incomplete); missing || ctx.Err() != nil {
		return incomplete
	}

	// This check needs the new images. Save its result, so that it does not prolong the drain.
	refusal := r.checkAnonymousVolumes(ctx)
	if ctx.Err() != nil {
		return errDeferred
	}
	if r.download.Hiding != nil {
		incomplete = cmp.Or(incomplete, writeState(r.path(downloadFile), r.download))
	}
	return cmp.Or(refusal, incomplete)
}

// planDownload plans the install without changing the service, and returns the images to pull, or the
// error with which the install would refuse the release. It also removes the images that the previous
// download has pulled in vain. It replaces r.download by a new record, and saves that in downloadFile.
func (r *replacement) planDownload(ctx context.Context, in Installer) (wanted []releaseImage, err error) {
	if r.order.change, err = in.planFiles(r.order, *r.state); err != nil {
		return nil, err
	}
	if in.Compose == "" { // there are no images, but the files may be refused
		return nil, r.order.refusal(r.order.findings)
	}

	if err = in.checkDockerRuns(ctx); err != nil {
		return nil, err
	}
	if err = r.selectFiles(ctx, in); err != nil {
		return nil, cmp.Or(r.order.refusal(r.order.findings), err) // a refusal takes precedence
	}
	if err = r.decide(ctx); err != nil {
		return nil, err
	}

	d := downloaded{Format: stateFormat, Order: r.order.Order, Pulls: map[string]bool{}}
	allProfilesActive := len(r.inFiles) == len(r.active)
	d.AllActive = allProfilesActive && len(without(r.before.Services(), r.active.Names())) == 0
	wanted = where(r.releaseImages(ctx), func(i releaseImage) bool { return i.needsPull })
	d.Added = r.pruneDownloads(ctx, in, wanted)
	wanted = append(wanted, r.missingStockImages(ctx)...)

	r.download = d
	return wanted, cmp.Or(ctx.Err(), writeState(in.path(downloadFile), d))
}

// pruneDownloads removes the images that earlier downloads have added to the host, unless this release
// wants them or an install has used them. It returns the images that the next download must look at
// again: the wanted ones, and those whose removal has failed.
func (r *replacement) pruneDownloads(ctx context.Context, in Installer, wanted []releaseImage) []string {
	var stillWanted []string
	for _, i := range wanted {
		if !i.missing && slices.Contains(r.download.Added, i.name) {
			stillWanted = append(stillWanted, i.name)
		}
	}

	unused := without(r.download.Added, stillWanted)
	for _, release := range r.state.Images {
		unused = without(unused, release.Pulled)
	}
	notRemoved := in.removeImages(ctx, unused)
	return append(stillWanted, notRemoved...)
}

// downloadImages pulls the wanted images, and saves the result of each pull for the install. It
// stops with a MissingImageError if the host lacks an image and cannot pull it. After other
// failures it continues, and returns the last of them.
func (r *replacement) downloadImages(ctx context.Context, wanted []releaseImage) (incomplete error) {
	for _, i := range wanted {
		_, err := r.System.Output(ctx, i.pull())
		r.download.Pulls[i.name] = err == nil
		switch {
		case ctx.Err() != nil:
			// Save nothing, because the next download may have begun.
			return errDeferred
		case err != nil && i.missing:
			err = i.failure(err)
			if r.mayHaveSecrets(r.order, *r.state) {
				err = r.conceal(err, r.order.Rollout, cmp.Or(r.order.ID().Key(), r.state.signed.Key))
			}
			return protocol.MissingImageError(err.Error())
		case err != nil:
			// The host has an image of that name, which the install can use.
			incomplete = errDeferred
		case i.missing && !i.stock:
			// The pull has added the image, so a later download may remove it. This is noted only on
			// success: after a failed pull, the user may build the image on the host, which must stay.
			r.download.Added = append(r.download.Added, i.name)
		}

		if err := writeState(r.path(downloadFile), r.download); err != nil {
			incomplete = err
		}
	}
	return incomplete
}

// checkDockerRuns returns an error unless Docker answers. It runs no docker command: through
// docker.socket, that would start a Docker that the user has stopped.
func (in Installer) checkDockerRuns(ctx context.Context) error {
	source := in.System.Observe(observe.Expected{Project: in.Service})
	defer source.Close()
	_, err := source.Read(ctx)
	return err
}
