package registry

import (
	"github.com/gossip/gossip/agent/service"
)

// NameOf returns the name of the service with an ID.
func (r *Registry) NameOf(id string) (name string, found bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	s, found := r.service(id)
	return s.Name, found
}

// OwnerOf returns the name of the service that a check belongs to, or "" for a check of the node,
// and the status of the check.
func (r *Registry) OwnerOf(check string) (name string, status service.Status, found bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	c, found := r.check(check)
	if !found {
		return "", "", false
	}
	s, _ := r.service(c.ServiceID)
	return s.Name, c.Result.Status, true
}
