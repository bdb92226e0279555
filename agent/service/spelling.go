package service

import "strings"

// DNS and Consul's API ignore the case of a service's name. Other readers do so, too, unless a member
// has the exact spelling that was asked for: then Web and web are two services.

// Spells reports whether a member has a service with exactly this name. An invalid tag counts, too,
// so that a mistake in it does not send the clients to another service.
func Spells(name string, tags map[string]string, registered []Instance) bool {
	for i := range registered {
		if registered[i].Name == name {
			return true
		}
	}
	_, tagged := tags[TagPrefix+name]
	return tagged || tags["role"] == name
}

// Query is the name of a service as a reader has written it.
type Query struct {
	Name string
	// Exact means that some member of any status [Spells] the name.
	Exact bool
}

// Selects reports whether the reader means the service with a name.
func (q Query) Selects(name string) bool {
	return name == q.Name || (!q.Exact && strings.EqualFold(name, q.Name))
}
