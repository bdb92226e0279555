package event

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/service"
)

// Audience limits a user event to some members, as in Consul. Each field is a regular expression that
// is not anchored; an empty one matches all.
//
// Serf's events have no filters. So such an event travels under another name, with the audience in the
// first line of its payload. Agents that cannot read that never run the handlers of the real name.
type Audience struct {
	Node    string `json:"n,omitempty"`
	Service string `json:"s,omitempty"` // name or ID of an instance on the member
	Tag     string `json:"t,omitempty"` // of that instance
}

// audiencePrefix begins the name of an event with an Audience on the network.
const audiencePrefix = "_filtered:"

// compile compiles the three expressions. If several are invalid, the error is that of the last.
func (a Audience) compile() (node, name, tag *regexp.Regexp, err error) {
	if a.Tag != "" && a.Service == "" {
		return nil, nil, nil, errors.New("Cannot provide tag filter without service filter") //nolint:staticcheck // Consul's text
	}

	compile := func(what, expr string) *regexp.Regexp {
		re, compileErr := regexp.Compile(expr)
		if compileErr != nil {
			err = fmt.Errorf("Invalid %s filter: %w", what, compileErr) //nolint:staticcheck // likewise
		}
		return re
	}
	node = compile("node", a.Node)
	name = compile("service", a.Service)
	tag = compile("tag", a.Tag)
	return node, name, tag, err
}

// Includes reports whether a member with these instances gets the event. None does if the audience is
// not valid.
func (a Audience) Includes(member string, instances []service.Instance) bool {
	node, name, tag, err := a.compile()
	if err != nil || !node.MatchString(member) {
		return false
	}
	if a.Service == "" {
		return true
	}

	return slices.ContainsFunc(instances, func(i service.Instance) bool {
		if !name.MatchString(i.Name) && !name.MatchString(i.ID) {
			return false
		}
		return a.Tag == "" || slices.ContainsFunc(i.Tags, tag.MatchString)
	})
}

// Wrap returns the name and the payload with which an event for the audience is sent.
func (a Audience) Wrap(name string, payload []byte) (string, []byte, error) {
	if a == (Audience{}) {
		return name, payload, nil
	}
	if _, _, _, err := a.compile(); err != nil {
		return "", nil, err
	}
	line, err := json.Marshal(a)
	return audiencePrefix + name, slices.Concat(line, []byte("\n"), payload), err
}

// Unwrapped undoes Wrap. A wrapped event has audiencePrefix before its name, and its Audience as a
// line of JSON before its payload. An event that does not have this form is returned unchanged.
func (e *User) Unwrapped() *User {
	name, wrapped := strings.CutPrefix(e.Name, audiencePrefix)
	if !wrapped {
		return e
	}

	inner := *e
	line, payload, ok := bytes.Cut(e.Payload, []byte("\n"))
	if !ok {
		return e
	}
	if err := json.Unmarshal(line, &inner.Audience); err != nil || inner.Audience == (Audience{}) {
		return e
	}

	inner.Name = name
	inner.Payload = payload
	if len(payload) == 0 {
		inner.Payload = nil
	}
	return &inner
}
