package plan

import (
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/deploy/install/compose"
	"github.com/gossip/gossip/agent/internal/deploy/rollout/force"
)

// Resource is the history of a network or a volume.
type Resource struct {
	Has    string `json:"has"`    // the digest with which it was created
	Latest string `json:"latest"` // the digest in the latest release that had it
	// Identity changes if the user creates it again. It is set while the two digests differ.
	Identity string `json:"identity,omitempty"`
}

// MayDiffer reports whether Reconcile needs the identity of a resource.
func (h History) MayDiffer(r compose.Resource) bool {
	known, listed := h.Resources[r.String()]
	return listed && (known.Has != r.Digest || known.Has != known.Latest)
}

// Reconcile records a network or volume of a release, and reports whether it exists on the host
// with another definition. Docker cannot change such a resource, so f then gets an objection.
// identity changes whenever the resource is created again, and is "" if the host lacks it.
// Reconcile changes the maps of h, which must be a result of At.
func (h History) Reconcile(r compose.Resource, identity string, f *Findings) (differs bool) {
	// Has is the digest with which the resource was created, and Latest its digest in the last release.
	known := h.Resources[r.String()]
	if known.Identity != "" && known.Identity != identity {
		// The user has created it again, from the files of the latest release.
		known.Has = known.Latest
	}
	if identity == "" || known.Has == r.Digest {
		// The resource will be created from this release, or already matches it.
		h.Resources[r.String()] = Resource{Has: r.Digest, Latest: r.Digest}
		return false
	}

	h.Resources[r.String()] = Resource{Has: known.Has, Latest: r.Digest, Identity: identity}
	isNew := known.Latest != r.Digest
	problem := "the release changes the " + r.String() + ", but Docker cannot change an existing " + r.Kind
	f.Object(force.ChangedResource, isNew, problem, "keep its definition, give it another name")
	f.Drift = append(f.Drift, api.Drift{
		Part:   r.Name,
		Text:   "the " + r.String() + " has another definition than the release",
		Remedy: "deploy its earlier definition, or give the " + r.Kind + " another name in the release",
	})
	return true
}
