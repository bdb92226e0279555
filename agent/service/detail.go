package service

import (
	"maps"
	"slices"
	"strings"
)

// Detail is the part of a registration that does not affect traffic. It is immutable.
type Detail struct {
	TaggedAddresses   map[string]TaggedAddress `json:"tagged_addresses,omitempty"`
	SocketPath        string                   `json:"socket_path,omitempty"`
	EnableTagOverride bool                     `json:"enable_tag_override,omitempty"`
	Checks            []Check                  `json:"checks,omitempty"` // sorted by ID; not those of the node
	// PortChecked means that one of the checks connects to the port of the instance by TCP.
	PortChecked bool `json:"port_checked,omitempty"`
	// Redirected means that one of the checks passes with only a redirect to another host.
	Redirected bool `json:"redirected,omitempty"`
	// Unwatched means that the instance is a container whose state has not been reported for a minute.
	Unwatched bool `json:"unwatched,omitempty"`
}

// TaggedAddress is an address for a certain kind of client, such as "wan".
type TaggedAddress struct {
	Address string `json:"address"`
	Port    uint16 `json:"port,omitempty"`
}

// Check describes a health check. In a Detail, ID and Name are "" if they are the defaults.
type Check struct {
	ID    string `json:"id,omitempty"`
	Name  string `json:"name,omitempty"`
	Notes string `json:"notes,omitempty"`
	Type  string `json:"type,omitempty"`
}

// DefaultCheck returns the ID and the name of a service's only check, unless its definition has others.
func DefaultCheck(serviceID, serviceName string) Check {
	return Check{ID: "service:" + serviceID, Name: "Service '" + serviceName + "' check"}
}

// Result is the state of a check. A passing check has no output.
type Result struct {
	Status Status `json:"status"`
	Output string `json:"output,omitempty"`
}

// Results has what the Status and Output of an instance do not tell about its checks. It is immutable.
type Results struct {
	Checks []Result `json:"checks,omitempty"` // one for each of Detail.Checks
	// NodeMaintenance means that the instance is in maintenance only because its node is.
	NodeMaintenance bool `json:"node_maintenance,omitempty"`
}

// EachCheck yields the instance's own checks with their results. It yields nothing for an instance
// that comes from a tag, or whose stored entry has no Detail.
func (i Instance) EachCheck(yield func(Check, Result) bool) {
	if i.Detail == nil {
		return
	}

	unexplained := i.Status == Warning || i.Status == Critical // no check is known as the cause yet
	for n, c := range i.Detail.Checks {
		if c.ID == "" {
			c.ID = DefaultCheck(i.ID, i.Name).ID
		}
		if c.Name == "" {
			c.Name = DefaultCheck(i.ID, i.Name).Name
		}

		// Without published results, the first check that the output names has caused the status of the
		// instance, and all others pass.
		result := Result{Status: Passing}
		if i.Results != nil && n < len(i.Results.Checks) {
			result = i.Results.Checks[n]
		} else if output, named := strings.CutPrefix(i.Output, c.Name+": "); named && unexplained {
			result = Result{i.Status, output}
			unexplained = false
		}
		if !yield(c, result) {
			return
		}
	}
}

// Equal reports whether all fields are equal. Both may be nil.
func (d *Detail) Equal(o *Detail) bool {
	if d == o {
		return true
	}
	if d == nil || o == nil {
		return false
	}

	sameFlags := d.EnableTagOverride == o.EnableTagOverride &&
		d.PortChecked == o.PortChecked &&
		d.Redirected == o.Redirected &&
		d.Unwatched == o.Unwatched
	return sameFlags &&
		d.SocketPath == o.SocketPath &&
		slices.Equal(d.Checks, o.Checks) &&
		maps.Equal(d.TaggedAddresses, o.TaggedAddresses)
}

// Equal reports whether all fields are equal. Both may be nil.
func (r *Results) Equal(o *Results) bool {
	if r == o {
		return true
	}
	if r == nil || o == nil {
		return false
	}
	return r.NodeMaintenance == o.NodeMaintenance && slices.Equal(r.Checks, o.Checks)
}
