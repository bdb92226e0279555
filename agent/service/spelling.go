package service

import "strings"

// Query is the name of a service as a reader has written it.
type Query struct {
	Name string
}

// Selects reports whether the reader means the service with a name. As in DNS, the case does not
// count, so that one instance in another spelling cannot displace the others.
func (q Query) Selects(name string) bool { return strings.EqualFold(name, q.Name) }

// Overrides reports whether a registered instance takes the place of one from a tag of its member.
// A tag in another case stays if it names another port: a load balancer may have a block for each.
func (i Instance) Overrides(tag Instance) bool {
	otherPort := tag.Port != 0 && tag.Port != i.Port
	return i.Name == tag.Name || (strings.EqualFold(i.Name, tag.Name) && !otherPort)
}
