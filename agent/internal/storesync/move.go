package storesync

import "github.com/gossip/gossip/agent/api"

// MoveIn puts the entries into a file and empties the store, because the operator has declared that they
// are of another cluster. Otherwise a new cluster, which is blank, would take them with their ID and
// their tokens. It must run before the agent listens.
func (d *Identity) MoveIn() error {
	d.changing.Lock()
	defer d.changing.Unlock()
	d.cfg.Cluster.Moved()
	if d.kv.Blank() || !d.neverComplete.Load() || d.admission.HasID(d.cfg.Invited) {
		return nil
	}

	d.admission.Suspend(api.Store{})
	if _, err := d.admission.SetAside(); err != nil {
		return err
	}
	saveErr := d.admission.Resolve(func() {
		d.kv.Replace(d.kv.Scratch(d.cfg.Now()), d.blankID())
		d.markInCluster()
	})
	d.endConflict()
	return saveErr
}
