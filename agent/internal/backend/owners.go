package backend

import (
	"fmt"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/catalog/external"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/sites/failover"
)

// An owner is a part of the agent whose internal keys clients may also write directly, as an import
// does. The owner validates such writes, and applies them.
type owner struct {
	prefix   string      // of its row in package kv
	what     string      // for messages
	access   access.Kind // a writer must be allowed to change all of these
	validate func(key string, value []byte) error
	catchUp  func(*Config) // returns when the part has applied the present entries
}

var owners = []owner{
	{
		prefix:   kv.ExternalPrefix,
		what:     "external services",
		access:   access.Services,
		validate: external.Validate,
		catchUp:  func(c *Config) { c.Externals.CatchUp() },
	},
	{
		prefix:   kv.FailoverPrefix,
		what:     "failover rules",
		access:   access.Failover,
		validate: failover.Validate,
		catchUp:  func(c *Config) { c.Sites.CatchUp() },
	},
}

// concerns reports whether a write can change keys of the owner. A prefix includes internal keys only
// if it is internal itself.
func (o owner) concerns(w api.KVWrite) bool {
	if kv.KindOf(w.Key).Prefix == o.prefix {
		return true
	}
	return w.Prefix && kv.Internal(w.Key) && strings.HasPrefix(o.prefix, w.Key)
}

// askOwners checks a write to keys that have an owner, which is a part of the agent that reads all
// keys with a certain prefix. The caller needs the right to change that part, and the owner must
// accept the value.
func (s Session) askOwners(w api.KVWrite) error {
	for _, o := range owners {
		if !o.concerns(w) {
			continue
		}
		if err := s.allow(access.Change, o.access, ""); err != nil {
			return err
		}

		switch {
		case !w.Delete:
			if err := o.validate(w.Key, w.Value); err != nil {
				return err
			}
		case !strings.HasPrefix(w.Key, o.prefix): // a shorter prefix would delete all keys of the owner
			return fmt.Errorf("nothing was deleted: the prefix %q includes all %s; to delete these, name the prefix %s",
				w.Key, o.what, o.prefix)
		}
	}
	return nil
}

// awaitOwners returns when the owners that writes concern have applied them.
func (b *Backend) awaitOwners(writes []api.KVWrite) {
	for _, o := range owners {
		if slices.ContainsFunc(writes, o.concerns) {
			o.catchUp(&b.cfg)
		}
	}
}
