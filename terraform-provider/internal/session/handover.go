package session

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/gossip/gossip/agent/api"
)

// Object is something in the cluster that a resource creates and destroys, such as an entry.
//
// When a resource is renamed, or replaced with create_before_destroy, two resources have the same
// object, and Terraform may destroy the old one last. The object must then stay. Each phase of a run
// has one Object for it, in which these resources meet.
type Object struct {
	handover time.Duration // the longest wait for the other resource
	planned  *signal       // a resource of the configuration has the object
	held     *signal       // that resource had it before this run
	wanted   *signal       // a resource has begun to take it
	released *signal       // a resource is being destroyed

	reading sync.RWMutex // shared by the resources that are being read

	mu       sync.Mutex   // held while the object changes
	read     bool         // a resource of the state has called Read
	taken    bool         // a resource has created or written the object, so it must stay
	removed  bool         // a resource has removed the object
	refused  bool         // a resource could not create the object, because it was not released yet
	deletion *api.KVWrite // of an entry, by the resource that releases it
	replaced *uint64      // the version of an entry whose deletion a replacement has skipped
}

// signal is a flag that is set once, and that resources can wait for.
type signal struct {
	once sync.Once
	done chan struct{}
}

func newSignal() *signal { return &signal{done: make(chan struct{})} }

func (s *signal) set() { s.once.Do(func() { close(s.done) }) }

// await waits until the signal is set, at most for limit, and reports whether it is set.
func (s *signal) await(ctx context.Context, limit time.Duration) bool {
	select {
	case <-s.done:
	case <-time.After(limit):
	case <-ctx.Done():
	}

	// If several cases were ready, select may have chosen another one than the signal.
	select {
	case <-s.done:
		return true
	default:
		return false
	}
}

// object returns the Object with this name, and creates it on first use.
func (a *Agent) object(name string) *Object {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.objects == nil {
		a.objects = map[string]*Object{}
	}
	if a.objects[name] == nil {
		a.objects[name] = &Object{
			handover: a.cfg.Handover,
			planned:  newSignal(),
			held:     newSignal(),
			wanted:   newSignal(),
			released: newSignal(),
		}
	}
	return a.objects[name]
}

// EntryObject returns the object of an entry.
func (a *Agent) EntryObject(key string) *Object { return a.object("entry " + key) }

// KeyObject returns the object of an encryption key.
func (a *Agent) KeyObject(id string) *Object { return a.object("key " + id) }

// JoinObject returns the object of the agent's membership.
func (a *Agent) JoinObject() *Object { return a.object("join") }

// Sharing is what a resource must do because another one in the state has the same object. That
// happens if an apply ended between creating the new resource and destroying the old one.
type Sharing string

// The values of Sharing. They are saved in the state.
const (
	Alone Sharing = ""
	// Keep means that the other resource stays, so destroying this one must not remove the object.
	Keep Sharing = "keep"
	// Renew means that the other resource is probably destroyed, so this one must take the object again.
	// If this one is destroyed, it too leaves the object to the other one, whose plan may only be late.
	Renew Sharing = "renew"
)

// Read registers a resource of the state, and returns how it shares the object. A second resource
// waits for the plan of the first one: Terraform plans a resource right after reading it, unless it
// is no longer configured.
func (o *Object) Read(ctx context.Context) Sharing {
	o.mu.Lock()
	first := !o.read
	o.read = true
	o.mu.Unlock()

	switch {
	case first:
		return Alone
	case o.planned.await(ctx, o.handover):
		return Keep
	}
	return Renew
}

// Reading registers a resource that asks the agent for the object, until it calls done.
func (o *Object) Reading() (done func()) {
	o.reading.RLock()
	return o.reading.RUnlock
}

// Plan registers a resource of the configuration. held means that its state has the object, too.
func (o *Object) Plan(held bool) {
	o.planned.set()
	if held {
		o.held.set()
	}
}

// PlanDestroy reports whether another resource holds the object. Terraform can plan to destroy a
// resource before it reads it, and then ignores the result of Read.
func (o *Object) PlanDestroy(ctx context.Context) (held bool) {
	if o.held.await(ctx, o.handover/2) {
		return true
	}

	// If another resource still waits for a slow agent, wait for that read, and then for its plan.
	var limit time.Duration
	if !o.reading.TryLock() {
		o.reading.Lock()
		limit = o.handover / 2
	}
	o.reading.Unlock()
	return o.held.await(ctx, limit)
}

// Take calls create. After a success, no other resource of this run removes the object.
func (o *Object) Take(create func() (ok bool)) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.wanted.set()
	if ok := create(); ok {
		o.taken = true
	}
}

// Release calls remove, unless another resource of this run takes the object. It waits for that
// briefly, so that the object usually exists all the time.
func (o *Object) Release(ctx context.Context, remove func() error) error {
	o.released.set()
	o.wanted.await(ctx, o.handover/4)

	o.mu.Lock()
	defer o.mu.Unlock()
	if o.taken {
		return nil
	}
	err := remove()
	if err == nil {
		o.removed = true
	}
	return err
}

// unfinishedRename is the error of a destroy that must keep its object, because the new resource of a
// rename has failed. The object would be missing until the next apply.
func unfinishedRename(object string) error {
	return fmt.Errorf("%s stays, because another resource of this apply could not create it while it existed; "+
		"add a `moved` block, and apply again to complete the rename", object)
}

// HandedOver reports whether another resource of this run releases the object. It waits for that briefly.
func (o *Object) HandedOver(ctx context.Context) bool { return o.released.await(ctx, o.handover/4) }
