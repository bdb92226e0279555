package install

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/deploy/bundle"
	"github.com/gossip/gossip/agent/internal/deploy/install/protocol"
	"github.com/gossip/gossip/agent/x/suggest"
)

// This file decides which releases root accepts. A release with files is signed; a plain tag is
// not. No field of an Order is signed either, so no such field may make root accept more.

const signedFile = ".signed"

// signed keeps a host that has had signed files from running an arbitrary, unsigned tag with them.
// It leaves one way back: from the first release with files to the tag that ran before it.
// It is zero until the first install with files begins to change the host.
type signed struct {
	Format int    `json:"format"`
	Key    string `json:"key"` // the ID of the key of the last such install
	// Active holds until the service has started with the host's own files again.
	Active bool `json:"active,omitempty"`

	// The following fields describe the way back from the first release with files.
	Tag     string `json:"tag,omitempty"`     // the last plain tag that was installed
	Ran     string `json:"ran,omitempty"`     // the tag of the containers, which the user may have started
	Rollout string `json:"rollout,omitempty"` // the deploy that can be withdrawn
	First   string `json:"first,omitempty"`   // tag and files of that release, from its success until a return
	Closed  bool   `json:"closed,omitempty"`  // no way back: another release with files has replaced the first
}

// began reports whether an install with files has ever begun to change the host.
func (s signed) began() bool { return s.Format != 0 }

// onlySignedReleases returns the state for a host whose history is not known. It accepts no plain
// tag.
func onlySignedReleases() signed { return signed{Format: stateFormat, Active: true, Closed: true} }

// loadSigned reads signedFile. If the file exists but is damaged, the host accepts no plain tag.
func (in Installer) loadSigned() (signed, error) {
	if _, err := os.Lstat(in.path(signedFile)); errors.Is(err, fs.ErrNotExist) {
		return signed{}, nil
	}

	s, err := readState[signed](in.path(signedFile))
	if !s.began() {
		s = onlySignedReleases()
	}
	return s, err
}

// lastTag returns the only tag that is accepted after an install with files, or "".
func (s state) lastTag() string {
	switch {
	case s.signed.Closed:
		return ""
	case s.Release != "" && s.Files == "": // a plain tag is installed
		return s.Release
	case !s.signed.began() && s.Last.Order.Files == "": // the last successful install was of a plain tag
		return s.Last.Order.Release
	}
	return s.signed.Tag
}

// beginSigned notes that an install with files is about to change the host.
func (s *state) beginSigned(order protocol.Order) {
	s.signed.Tag = s.lastTag()
	if s.signed.First == "" {
		s.signed.Rollout = order.Rollout
	}
	s.signed.Format = stateFormat
	s.signed.Key = order.ID().Key()
	s.signed.Active = true
}

// succeed records a successful install, with or without files. A second, different release with
// files closes the way back to a plain tag.
func (s *signed) succeed(order protocol.Order) {
	s.Active = order.Files != ""
	if s.Active {
		name := order.Release + " " + order.Files
		s.First = cmp.Or(s.First, name)
		s.Closed = s.Closed || s.First != name
	}
}

// accepts returns the value of Report.Accepts: the keys and tags that this host accepts. It is nil
// for a host that does not use keys.
func (in Installer) accepts() *api.Acceptance {
	keys, keysErr := in.Keys()

	var s state
	var err error
	s.signed, err = in.loadSigned()
	if err == nil && s.signed.began() {
		s.record, err = readRecord(in.path(recordFile))
	}

	switch {
	case err != nil, keysErr != nil, len(keys) == 0 && s.signed.began():
		// The state cannot be read, or the keys are lost, so admit refuses every release.
		return &api.Acceptance{Keys: []string{}}
	case len(keys) == 0:
		return nil
	}
	return &api.Acceptance{Keys: keys.IDs(), AnyTag: !s.signed.began(), Tag: s.lastTag()}
}

// admit verifies an order of the agent, and returns it as a job. After an error, the job must not be
// carried out.
//
// A release is either a plain tag, or a signed bundle of files, which value then contains. Once a host
// has begun to install signed files, no arbitrary tag may run with them. The only unsigned way back
// leads from the first release with files to what ran before it.
func (in Installer) admit(order protocol.Order, value []byte, s state) (job, error) {
	const maxText = 256 // limits the texts of the order, which each Report repeats

	order.Files = "" // only a verified value may name files
	hasFiles := len(value) > 0
	needsKey := hasFiles || s.signed.began()

	keys, err := in.Keys()
	switch {
	case err != nil:
		// A host with a damaged key refuses all releases.
	case len(order.Rollout)+len(order.Purpose) > maxText:
		err = errors.New("invalid request")
	case needsKey && len(keys) == 0:
		err = fmt.Errorf("this host has no key for releases with files; "+
			"run '%s'", suggest.Command("gossip service init", in.Service, "-key-file HOST-KEY"))
	case hasFiles && in.Compose == "" && in.Dir == "":
		err = errors.New("this host has no directory for files; run '" +
			suggest.Command("gossip service init") + "' with -dir")

	case hasFiles:
		// The signed header names the release, whatever the order says.
		header, files, err := bundle.Open(value, in.Service, keys...)
		order.Release = header.Tag
		order.Files = header.ID().Files
		return newJob(order, files), err

	case order.Withdraws():
		// A withdrawal is the rollback of a deploy that has no earlier release to return to. It has no
		// signature, so it may remove files only if they are those of the host's first signed release.
		removesFiles := s.signed.Active && s.changedBy(order.Rollout)
		isFirstRelease := !s.signed.Closed && s.signed.Rollout == order.Rollout
		if removesFiles && !isFirstRelease {
			err = errors.New("this host accepts only signed releases, so it keeps the present one; " +
				"deploy another with -files and -key-file")
		}

	default:
		// A plain tag. Once the host has had files, only the tag from before them is accepted.
		err = api.CheckRelease(order.Release)
		if err == nil && s.signed.began() && order.Release != s.lastTag() {
			err = errors.New("the release has no signature, and this host accepts only signed releases; " +
				"deploy with -files and -key-file")
		}
	}
	return newJob(order, nil), err
}
