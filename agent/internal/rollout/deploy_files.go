package rollout

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/bundle"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/rollout/kind"
	"github.com/gossip/gossip/agent/internal/system/phrase"
	"github.com/gossip/gossip/agent/internal/view"
)

// This file has the rules for the start of a release with files. They only spare the user a failed
// deploy: agents have no key, and root on each host decides.

// sameValue compares releases with files by their clear lines, because each encryption gives other bytes.
func sameValue(a, b []byte) bool {
	first, err := bundle.ParseHeader(a)
	second, _ := bundle.ParseHeader(b)
	return err == nil && first == second || bytes.Equal(a, b)
}

// checkValue returns an error unless a value has the form of a release of a service.
func checkValue(service string, value []byte) error {
	if !bundle.Is(value) {
		return api.CheckRelease(string(value))
	}
	switch h, err := bundle.ParseHeader(value); {
	case err != nil:
		return err
	case h.Service != service:
		return fmt.Errorf("the release is one of %s, not of %s", h.Service, service)
	case len(value) > bundle.MaxValue:
		return fmt.Errorf("a release has at most %d KiB", bundle.MaxValue>>10)
	}
	return nil
}

// refusing returns the included hosts that would not install a release.
func refusing(hosts []api.DeployHost, id bundle.ID) (names []string) {
	for _, h := range hosts {
		accepts := id.Files == ""
		if t := h.Accepts; t != nil {
			accepts = accepts && (t.AnyTag || t.Tag == id.Tag) || slices.Contains(t.Keys, id.Key())
		}
		if !accepts && !h.State.LeftOut() {
			names = append(names, h.Name)
		}
	}
	return names
}

// checkKeys returns an error unless the hosts can install both the candidate and the stable release.
func checkKeys(o api.RolloutOptions, hosts []api.DeployHost, candidate, stable bundle.ID) error {
	remedy := "run 'sudo gossip service init " + phrase.Argument(o.Service, "NAME") + " -key-file HOST-KEY' there"
	switch forth, back := refusing(hosts, candidate), refusing(hosts, stable); {
	case len(forth) > 0 && candidate.Files == "":
		return fmt.Errorf("%s has no files, but only signed releases are accepted on %s; deploy with -files and -key-file",
			phrase.Release(candidate.Tag), phrase.Some(forth))
	case len(forth) > 0:
		return fmt.Errorf("the key %s of %s is missing on %s; %s", candidate.Key(), candidate, phrase.Some(forth), remedy)
	case len(back) > 0 && stable.Files != "" && !o.Force:
		return fmt.Errorf("a failure could not be rolled back, because the key %s of the present release %s is missing on %s; %s, or use -force",
			stable.Key(), stable, phrase.Some(back), remedy)
	}
	return nil
}

// checkUndoable returns an error if the store could lose the value that an undo of a request needs.
func (r records) checkUndoable(store kv.Reader, req Request, stable []byte, members []*view.Member, answers map[string]answer) (warnings []string, _ error) {
	if req.kind() != kind.Deploy || !bundle.Is(req.Value) {
		return nil, nil
	}
	var old []string
	for name, a := range answers {
		if !a.Files {
			old = append(old, name)
		}
	}
	slices.Sort(old)
	if len(old) > 0 { // each start of a rollout there deletes values by its own rule
		return nil, fmt.Errorf("releases with files require gossip 0.6.0 on all members; upgrade %s", phrase.Some(old))
	}
	space := newUndoSpace(r.undoBytes(store, ""), members, answers)
	need := r.undoBytes(store, req.Key) + len(stable) + len(req.Value)
	if err := space.admit(need, req.Options.Force); err != nil {
		return nil, err
	}
	space.used = need
	for _, f := range space.examine() {
		warnings = append(warnings, f.Text+"; "+f.Remedy)
	}
	return warnings, nil
}
