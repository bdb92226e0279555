package install

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/bundle"
	"github.com/gossip/gossip/agent/internal/install/protocol"
)

// This file decides which releases root accepts. No field of an Order is signed, so none may widen that.

const signedFile = ".signed"

// signed is zero until the first install with files begins to change the host.
type signed struct {
	Format int    `json:"format"`
	Key    string `json:"key"` // the ID of the key of the last such install
	// Active holds until the service has started with the host's own files again.
	Active bool `json:"active,omitempty"`

	// The way back from the first release with files.
	Tag     string `json:"tag,omitempty"`     // the last one that was installed
	Ran     string `json:"ran,omitempty"`     // the tag of the containers, which the user may have started
	Rollout string `json:"rollout,omitempty"` // the deploy that can be withdrawn
	First   string `json:"first,omitempty"`   // its tag and files, from its success until a return
	Closed  bool   `json:"closed,omitempty"`  // another release with files has replaced it
}

func (s signed) began() bool { return s.Format != 0 }

// noTags stands for a history that is not known.
func noTags() signed { return signed{Format: stateFormat, Active: true, Closed: true} }

func (in Installer) loadSigned() (signed, error) {
	if _, err := os.Lstat(in.path(signedFile)); errors.Is(err, fs.ErrNotExist) {
		return signed{}, nil
	}
	s, err := readState[signed](in.path(signedFile))
	if !s.began() {
		s = noTags()
	}
	return s, err
}

// lastTag returns the only tag that is accepted after an install with files, or "".
func (s state) lastTag() string {
	switch {
	case s.signed.Closed:
		return ""
	case s.Release != "" && s.Files == "":
		return s.Release
	case !s.signed.began() && s.Last.Order.Files == "":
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
	s.signed.Format, s.signed.Key, s.signed.Active = stateFormat, order.ID().Key(), true
}

// succeed notes the end of any install.
func (s *signed) succeed(order protocol.Order) {
	s.Active = order.Files != ""
	if s.Active {
		name := order.Release + " " + order.Files
		s.First = cmp.Or(s.First, name)
		s.Closed = s.Closed || s.First != name
	}
}

// accepts is the value of Report.Accepts.
func (in Installer) accepts() *api.Acceptance {
	keys, keysErr := in.Keys()
	var s state
	var err error
	s.signed, err = in.loadSigned()
	if err == nil && s.signed.began() {
		s.record, err = readRecord(in.path(recordFile))
	}
	switch {
	case err != nil || keysErr != nil || len(keys) == 0 && s.signed.began():
		return &api.Acceptance{Keys: []string{}}
	case len(keys) == 0:
		return nil
	}
	return &api.Acceptance{Keys: keys.IDs(), AnyTag: !s.signed.began(), Tag: s.lastTag()}
}

// admit verifies a request. value is empty unless the release has files.
func (in Installer) admit(order protocol.Order, value []byte, s state) (job, error) {
	const maxText = 256 // a Report repeats the order
	order.Files = ""
	keys, err := in.Keys()
	switch {
	case err != nil:
	case len(order.Rollout)+len(order.Purpose) > maxText:
		err = errors.New("invalid request")
	case len(keys) == 0 && (len(value) > 0 || s.signed.began()):
		err = fmt.Errorf("this host has no key for releases with files; run 'sudo gossip service init %s -key-file HOST-KEY'", in.Service)
	case len(value) > 0 && in.Compose+in.Dir == "":
		err = errors.New("this host has no folder for files; run 'sudo gossip service init' with -dir")
	case len(value) > 0:
		h, files, err := bundle.Open(value, in.Service, keys...)
		order.Release = h.Tag
		order.Files = h.ID().Files
		return newJob(order, files), err
	case order.Withdraws():
		if s.signed.Active && s.changedBy(order.Rollout) && (s.signed.Closed || s.signed.Rollout != order.Rollout) {
			err = errors.New("this host accepts only signed releases, so it keeps the present one; deploy another with -files and -key-file")
		}
	default:
		err = api.CheckRelease(order.Release)
		if err == nil && s.signed.began() && order.Release != s.lastTag() {
			err = errors.New("the release has no signature, and this host accepts only signed releases; deploy with -files and -key-file")
		}
	}
	return newJob(order, nil), err
}
