package config

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/service"
)

// DefaultDatacenter is Consul's default, which most of its clients expect.
const DefaultDatacenter = "dc1"

// isSiteLabel reports whether a name has the length and the characters of a site's name.
func isSiteLabel(name string) bool {
	const alphanumeric = "abcdefghijklmnopqrstuvwxyz0123456789"
	return name != "" && len(name) <= 63 &&
		strings.Contains(alphanumeric, name[:1]) && strings.Trim(name, alphanumeric+"_-") == ""
}

// CheckDatacenter accepts the names that can be the label of a site in DNS names.
func CheckDatacenter(name string) error {
	reserved := []string{"addr", "dc", "node", "ns", "query", "service", "status", "tag"}
	switch {
	case !isSiteLabel(name):
		return fmt.Errorf("%q must have 1 to 63 letters, digits, dashes and underscores, and begin with a letter or digit", name)
	case slices.Contains(reserved, name), strings.HasPrefix(name, "ns-"):
		return fmt.Errorf("%q has another meaning in DNS names", name)
	case name == "nearest":
		return errors.New(`"nearest" stands for all sites in a failover rule, and cannot be the name of one`)
	}
	return nil
}

// LearnsDatacenter reports whether the agent takes the name of its site from its cluster: it has an
// invitation, and the user has not set datacenter.
func LearnsDatacenter(c Config) bool {
	return Invited(c) && !c.datacenterGiven && c.Datacenter == DefaultDatacenter
}

// completeDatacenter normalizes Datacenter, and moves NodeMeta into Tags, which must not be nil.
func (c *Config) completeDatacenter() (warnings []string, err error) {
	c.Datacenter = strings.ToLower(cmp.Or(c.Datacenter, DefaultDatacenter))

	if len(c.NodeMeta) > 0 && c.TagsFile != "" {
		return nil, errors.New("node_meta sets tags, so it cannot be combined with tags_file")
	}
	for _, key := range slices.Sorted(maps.Keys(c.NodeMeta)) {
		if tag, ok := c.Tags[key]; ok && tag != c.NodeMeta[key] {
			return nil, fmt.Errorf("node_meta and tags have different values for %q; keep one of them", key)
		}
	}

	// Certain tags publish a service. A key of node_meta may have that form by accident.
	published, _ := service.FromTags(c.NodeMeta) // the DNS server logs tags that cannot be read
	for _, s := range published {
		warnings = append(warnings, fmt.Sprintf("Warning: node_meta publishes the service %q, as tags do; "+
			"rename the key if that is not wanted", s.Name))
	}

	maps.Copy(c.Tags, c.NodeMeta)
	c.NodeMeta = nil
	return warnings, nil
}
