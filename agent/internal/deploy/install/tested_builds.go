package install

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/internal/deploy/install/compose"
	"github.com/gossip/gossip/agent/internal/deploy/install/observe"
	"github.com/gossip/gossip/agent/internal/deploy/install/protocol"
)

// A host that is new, or has missed a deploy, pulls its images days later. By then their tags may name
// builds that no deploy has tested. So the order brings the digests with which the other hosts have
// passed, and this file gets these builds. builds.go does the same from the host's own record.

// digests returns protocol.Report.Digests for the install.
func (r *replacement) digests() protocol.Digests {
	digests := protocol.Digests{}
	pulled := r.state.imagesOf(r.order.Release).Pulled
	for name, b := range r.builds {
		// With the image store of containerd, a local build has a digest, too.
		identity := ""
		if b.Digest != "" && slices.Contains(pulled, name) {
			identity = protocol.Identity(b.bareDigest(), b.ID)
		}
		digests[protocol.ImageKey(name)] = identity
	}
	return digests
}

// expectBuilds notes which builds the install has started, so that the observer notices any other.
func (r *replacement) expectBuilds(services []observe.Service, containers compose.Containers) {
	for at, s := range services {
		b, recorded := r.builds[s.Image]
		started := containers.Of(s.Name)
		if recorded && len(started) > 0 && started[0].Image == b.ID {
			services[at].ImageID = b.ID
			services[at].Digest = b.bareDigest()
		}
	}
}

// testedDigests returns the digests of which an image must have one, or nil if its tag decides.
func (r *replacement) testedDigests(i releaseImage) []string {
	own, recorded := r.state.buildsOf(r.order.ID())[i.name]
	isBackAtOwn := r.order.keepsBuilds && recorded && i.found.ID == own.ID

	// A registry that hangs must not hold up an undo or a rollback that can do without it.
	mayAsk := r.order.needsTestedBuilds || r.order.returnsToEarlier() && i.missing
	if !mayAsk || isBackAtOwn || i.local || !r.hasOwnBuild(i) {
		return nil
	}
	return r.order.tested.Of(i.name)
}

// fetchTestedBuild gives the tag of an image the build that the other hosts have tested. Without that
// build, the install fails before any change, unless it returns to an earlier release, no other host
// serves, or the user has put the image on the host.
func (r *replacement) fetchTestedBuild(ctx context.Context, i releaseImage) (releaseImage, error) {
	digests := r.testedDigests(i)
	if digests == nil {
		return i, nil
	}
	isTested := func() bool {
		return slices.ContainsFunc(digests, i.found.hasDigest) || r.order.tested.HasID(i.name, i.found.ID)
	}
	noteChange := func() {
		found, err := r.image(ctx, i.name)
		i.found = found
		i.missing = err != nil
		i.fromRegistry = true
		i.pullable = true
	}

	// The digests have no signature. With them, the agent could choose any image of the repository for
	// signed files. So such a host pulls only the tag, and compares it.
	onlyCompares := r.order.Files != "" || r.state.signed.began()

	var pullErr error
	if i.missing || onlyCompares && !isTested() {
		if pullErr = r.System.Run(ctx, i.pull()); pullErr == nil {
			noteChange()
		}
	}
	for _, digest := range digests {
		if !onlyCompares && !isTested() && r.pullAs(ctx, repositoryOf(i.name)+"@"+digest, i.name) {
			noteChange()
		}
	}
	i.needsPull = false

	// Another ID alone proves nothing: it depends on the image store and the architecture.
	drift := observe.UntestedBuild(i.service, i.found.inRegistry())
	builtOrLoaded := len(i.found.RepoDigests) == 0
	switch {
	case isTested():
		return i, nil
	case i.missing:
		return i, i.failure(cmp.Or(pullErr, errors.New("the host lacks the image")))
	case r.order.needsTestedBuilds && !r.order.alone && !builtOrLoaded:
		return i, public(errors.New(drift.Text + ", and the host cannot get that build; " +
			"if the registry works, " + drift.Remedy))
	}
	r.warn("%s", drift.Text)
	r.order.findings.Drift = append(r.order.findings.Drift, drift)
	return i, nil
}

func (i image) hasDigest(digest string) bool {
	return slices.ContainsFunc(i.RepoDigests, func(name string) bool { return strings.HasSuffix(name, "@"+digest) })
}

// repositoryOf returns the name of an image without its tag. A registry can have a port.
func repositoryOf(name string) string {
	if colon := strings.LastIndex(name, ":"); colon > strings.LastIndex(name, "/") {
		return name[:colon]
	}
	return name
}
