package rollout

import (
	"bytes"
	"slices"
	"unicode"
	"unicode/utf8"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/deploy/bundle"
	"github.com/gossip/gossip/agent/internal/system/phrase"
	"github.com/gossip/gossip/agent/internal/view"
)

// This file names the releases of instances. install/installer.go skips a release that a host has
// already, and faults_test.go tests that new and returning hosts get the present one.

// maxReleaseName is enough for a commit ID or the tag of an image.
const maxReleaseName = 64

// ReleaseName returns a value that is one short line of text, and otherwise "". It shortens the digest
// of an image, and a release with files.
func ReleaseName(value []byte) string {
	if h, err := bundle.ParseHeader(value); err == nil {
		return bundle.Name(h.Tag, h.ID().Files)
	}
	text := bytes.TrimSpace(value)
	if bytes.Contains(text, []byte("sha256:")) && api.CheckRelease(string(text)) == nil {
		return phrase.Release(string(text))
	}
	if len(text) > maxReleaseName || !utf8.Valid(text) || bytes.ContainsFunc(text, unicode.IsControl) {
		return ""
	}
	return string(text)
}

// Instances returns the IDs of the instances of a member that one of some rollouts would select now.
// A promotion reaches all instances of a service, also if the rollout names only some members.
func Instances(list []api.Rollout, m *view.Member) (ids []string) {
	for _, r := range list {
		if r.Options.Service != "" {
			r.Options.Members = nil
		}
		if own, selected := instances(m, r.Options); selected {
			for _, c := range own {
				ids = append(ids, c.Instance.ID)
			}
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// Origin returns the rollout that has brought a version of a key, and the latest one that began with
// that version. Each may be nil, and has no members or values. The list has the newest first, and the
// version of a key without a value is 0.
func Origin(list []api.Rollout, key string, version uint64) (promoted, later *api.Rollout) {
	for _, r := range slices.Backward(list) {
		r.Members = nil
		r.Values = nil
		switch {
		case r.Key != key:
			// The list may have rollouts of other keys.
		case r.State == api.RolloutPromoted && r.Version == version:
			promoted = &r
			later = nil
		case r.StableVersion == version:
			later = &r
		}
	}
	return promoted, later
}
