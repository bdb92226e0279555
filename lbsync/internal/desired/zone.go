package desired

import (
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/lbsync/internal/pool"
)

// ZonePreference says how a load balancer treats the servers outside its own zone. The zero value
// treats all alike.
//
// It is applied to single servers, and changes no Result. The rules for a primary and for sites read
// the backups of a Result: to them, a lone server in the own zone would look like the primary of a
// database.
type ZonePreference struct {
	zone     string // "" if no server is marked as in another zone
	suffices bool   // the other zones are backups
}

// PreferZone returns the preference of a load balancer in a zone, which may be "". A ring has none,
// because all its proxies must hash alike. Without backups, a crash would leave no server to try next.
func (r Result) PreferZone(spec Spec, zone string) ZonePreference {
	if spec.Ring || spec.NoBackups || zone == "" || !r.hasZoneMinimum {
		return ZonePreference{}
	}

	var local []service.Decision
	for i := range r.Servers {
		if s := &r.Servers[i]; s.Site == "" {
			local = append(local, s.decision)
		}
	}
	switch {
	case service.CountZone(local, zone).Suffices():
		return ZonePreference{zone: zone, suffices: true}
	case r.awaitsOneInstance(local, zone):
		return ZonePreference{zone: zone}
	}
	return ZonePreference{}
}

// awaitsOneInstance reports whether all instances of the zone are out, and the first to return will
// suffice. HAProxy then keeps its backup flags, because it turns to its backups by itself, and a change
// of the flags costs a reload. That requires that no real backup would share their traffic.
func (r Result) awaitsOneInstance(local []service.Decision, zone string) bool {
	for i := range r.Servers {
		if s := &r.Servers[i]; s.Selected() && (s.Backup || s.Site != "") {
			return false
		}
	}

	found := false
	for _, d := range append(local, r.down...) {
		if !d.Node.InZone(zone) {
			continue
		}
		if d.Traffic != service.TrafficNone || d.Instance.ZoneMinimum() != 1 {
			return false
		}
		found = true
	}
	return found
}

// noteZoneMinimum records what PreferZone needs to know about an instance of the local site.
func (r *Result) noteZoneMinimum(n service.Node, i service.Instance, state service.State) {
	if i.ZoneMinimum() == 0 {
		return
	}
	r.hasZoneMinimum = true
	if state == service.StateDown && n.Status == api.StatusFailed {
		candidate := service.Candidate{Node: n, Instance: i}
		r.down = append(r.down, service.Decision{Candidate: candidate, State: state, Traffic: service.TrafficNone})
	}
}

// Place returns a server of a Result with its place in the load balancer. If the own zone suffices,
// the other zones become level 1, and all backups follow after them.
func (p ZonePreference) Place(srv pool.Server) pool.Server {
	if p.zone == "" {
		return srv
	}
	inOwnZone := srv.Site == "" && srv.Zone() == p.zone
	srv.OtherZone = !srv.Backup && !inOwnZone
	if p.suffices && (srv.Backup || srv.OtherZone) {
		srv.Backup = true
		srv.Level++
	}
	return srv
}

// PlaceAgain is Place for a server that is not selected any more, and so has the data of an earlier
// Place. A real backup keeps its level.
func (p ZonePreference) PlaceAgain(srv pool.Server) pool.Server {
	if srv.OtherZone {
		srv.OtherZone = false
		srv.Backup = false
		srv.Level = 0
	}
	if srv.Backup {
		return srv
	}
	return p.Place(srv)
}
