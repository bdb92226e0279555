package registry

import (
	"fmt"
	"slices"

	"github.com/gossip/gossip/agent/api"
)

// The agent stores former instances of containers for the watcher, which has no files of its own.

const (
	maxFormer     = 1024 // beyond that, the oldest are forgotten
	maxFormerSize = 1024 // in bytes, for the texts of one
)

// Former returns the former instances of containers, the oldest first.
func (r *Registry) Former() []api.FormerInstance {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.former)
}

// ChangeFormer forgets the selected former instances, adds or replaces others, and saves the result.
func (r *Registry) ChangeFormer(forget func(api.FormerInstance) bool, remember []api.FormerInstance) error {
	replaced := map[string]bool{}
	for _, f := range remember {
		if len(f.ID)+len(f.Service)+len(f.Notes) > maxFormerSize {
			return fmt.Errorf("the former instance %.64q has over %d bytes", f.ID, maxFormerSize)
		}
		replaced[f.ID] = true
	}
	if len(remember) == 0 && !slices.ContainsFunc(r.Former(), forget) {
		return nil
	}

	return r.apply(wholeNode, nil, func() error {
		list := slices.DeleteFunc(slices.Clone(r.former), func(f api.FormerInstance) bool { return replaced[f.ID] || forget(f) })
		list = append(list, remember...)
		r.former = slices.Clone(list[max(0, len(list)-maxFormer):])
		return nil
	})
}
