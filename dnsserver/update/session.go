package update

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/miekg/dns"

	"github.com/gossip/gossip/dnsserver/internal/record"
	"github.com/gossip/gossip/dnsserver/zone"
)

// session is the state of an Updater's goroutine.
type session struct {
	*Updater
	newer      newerMarkers
	rec        *reconciler
	zone       *zone.Zone // the zone that rec was last updated from
	conn       *conn
	lastRead   time.Time // last time that everything at the primary was read
	held       int       // removals on hold
	noTransfer bool      // the primary refuses zone transfers
	heldReason string    // why removals are on hold, as last logged

	longNegativeTTL time.Duration // see Stats

	accepted      bool      // the primary accepted an update in this step
	refusals      int       // refused names in this step
	refusalErr    error     // set while the primary refuses all updates
	lastRetry     time.Time // last retry of refused names
	loggedRefusal bool
}

// step is one round of reconciliation. It compares the current zone with the records known to be at
// the primary, and sends the differences, except for removals that are on hold.
func (s *session) step(ctx context.Context) error {
	z := s.cfg.Source()
	if z == nil {
		return nil
	}
	s.loadZone(z)

	// From time to time, read the primary again, and retry some names that it has refused.
	rereadDue := s.lastRead.IsZero() || time.Since(s.lastRead) > rereadInterval
	if rereadDue {
		if err := s.reread(ctx); err != nil {
			return err
		}
		s.lastRead = time.Now()
	}
	retryDue := time.Since(s.lastRetry) > retryRefused
	if retryDue {
		s.rec.retry(maxRefusals)
		s.lastRetry = time.Now()
	}

	// A long negative TTL is read more often, so that its report ends soon after the repair.
	if rereadDue || (retryDue && s.longNegativeTTL > 0) {
		s.checkNegativeTTL(ctx)
	}

	reason := s.holdReason()
	hold := reason != ""
	changes, held := s.rec.plan(hold)
	s.held = held
	s.logHeld(reason)

	// apply records in these two fields how the primary responds in this round.
	s.accepted = false
	s.refusals = 0
	if s.refusalErr != nil {
		// In an earlier round the primary has refused all updates. Report that error until it accepts
		// one, even if there is nothing to send.
		if len(changes) == 0 {
			return s.refusalErr
		}
		// Vary the order: the first changes may be the ones that the primary always refuses.
		rand.Shuffle(len(changes), func(i, j int) { changes[i], changes[j] = changes[j], changes[i] })
	}

	for _, batch := range batches(changes) {
		// Skip the remaining parts of a name whose earlier part has failed.
		batch = slices.DeleteFunc(batch, s.rec.isObsolete)
		if len(batch) == 0 {
			continue
		}
		if err := s.apply(ctx, batch); err != nil {
			return err
		}
	}
	return nil
}

// loadZone passes the changes since the last zone to rec.
func (s *session) loadZone(z *zone.Zone) {
	if z == s.zone {
		return
	}

	names := renamer{from: z.Origin(), to: s.cfg.Name}
	if names.to == "" {
		names.to = names.from
	}
	if s.zone == nil {
		for owner, n := range z.Names() {
			s.updateName(z, names, zone.Delta{Owner: owner, New: n})
		}
	} else {
		for change := range zone.Diff(s.zone, z) {
			s.updateName(z, names, change)
		}
	}
	s.zone = z
}

// updateName passes the changes at one name to rec. The SOA and NS records and the names of name
// servers are not published, as the primary has its own.
func (s *session) updateName(z *zone.Zone, names renamer, change zone.Delta) {
	head, _ := strings.CutSuffix(change.Owner, "."+z.Origin())
	isNameServer := strings.HasPrefix(head, "ns-") && !strings.Contains(head, ".")
	if change.Owner == z.Origin() || isNameServer {
		return
	}
	if _, err := zone.ParseName(change.Owner); err != nil {
		return // BIND refuses a name such as env=prod by default, and refusals delay other updates
	}

	var removed, added []record.Record
	for before, after := range change.RRsets() {
		removed = append(removed, names.records(record.Of(change.Owner, before))...)
		added = append(added, names.records(record.Of(change.Owner, after))...)
	}
	if len(removed)+len(added) > 0 {
		s.rec.want(names.name(change.Owner), removed, added)
	}
}

// baseName returns the name at the primary that replaces the zone's origin.
func (s *session) baseName() string {
	if s.cfg.Name != "" {
		return s.cfg.Name
	}
	return s.zone.Origin()
}

// nodeSuffix returns the part after the node in the names of nodes.
func (s *session) nodeSuffix() string { return ".node." + s.baseName() }

// nodeOf returns the label of the node with this name. A node with dots has two names, of which
// only the escaped one counts.
func nodeOf(owner, suffix string) (label string, ok bool) {
	label, ok = strings.CutSuffix(owner, suffix)
	return label, ok && !strings.Contains(label, ".")
}

// reportRemoved reports removed nodes to the guard.
func (s *session) reportRemoved(changes []change) {
	if s.cfg.Guard == nil {
		return
	}
	var removed []string
	for _, c := range changes {
		if node, ok := nodeOf(c.name, s.nodeSuffix()); ok && c.removeMarker {
			removed = append(removed, node)
		}
	}
	if len(removed) > 0 {
		_, published := s.rec.countNodes(s.nodeSuffix())
		s.cfg.Guard.Gone(removed, published)
	}
}

// reread replaces the known records by a zone transfer from the primary. If the primary refuses
// transfers, it warns once, keeps what is known, and returns no error.
func (s *session) reread(ctx context.Context) error {
	if err := s.connect(ctx); err != nil {
		return err
	}

	clear(s.newer)
	found, err := s.conn.readAll(s.cfg.Zone, s.baseName(), s.marker)
	if isRcode(err, dns.RcodeRefused, dns.RcodeNotImplemented) {
		s.disconnect()
		if !s.noTransfer {
			s.noTransfer = true
			s.cfg.Log.Warn("another DNS server refuses zone transfers, so its records are unknown; "+
				"names of members that left before this start are not removed",
				"server", s.cfg.Server, "zone", s.cfg.Zone)
		}
		return nil
	}
	if err != nil {
		return err
	}

	s.noTransfer = false
	s.rec.load(found.marked, found.unmarked)
	return nil
}

// checkNegativeTTL sets longNegativeTTL. It ignores errors, and has a connection of its own, because
// a primary may accept updates but no queries.
func (s *session) checkNegativeTTL(ctx context.Context) {
	s.disconnect()
	defer s.disconnect()
	if err := s.connect(ctx); err != nil {
		return
	}
	ttl, err := s.conn.readNegativeTTL(s.cfg.Zone)
	if err != nil {
		return
	}

	s.longNegativeTTL = 0
	if ttl > maxNegativeTTL {
		s.longNegativeTTL = ttl
	}
}

// apply sends changes. If the primary rejects a message, its changes are sent in smaller ones to
// find the cause.
func (s *session) apply(ctx context.Context, changes []change) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if err := s.connect(ctx); err != nil {
		return err
	}

	_, err := s.conn.request(s.rec.message(s.cfg.Zone, changes), "an update")
	switch {
	case err == nil:
		s.reportRemoved(changes)
		s.rec.done(changes)
		s.countUpdate(changes)
		s.accepted = true
		if s.refusalErr != nil {
			// The primary had refused everything, and accepts updates again.
			s.refusalErr = nil
			s.rec.retryAll()
		}
		return nil
	case !isPrerequisiteError(err) && !isRejection(err):
		return err // not caused by a name, such as a broken connection
	case len(changes) > 1:
		half := len(changes) / 2
		if err := s.apply(ctx, changes[:half]); err != nil {
			return err
		}
		return s.apply(ctx, changes[half:])
	}

	// A single name has caused the error.
	owner := changes[0].name
	if !isPrerequisiteError(err) {
		return s.handleRefusal(owner, err)
	}

	// A prerequisite has failed: the name is not as expected, so read it from the primary.
	owned, have, err := s.conn.readName(owner, s.marker)
	if err != nil {
		return err
	}
	s.rec.setName(owner, owned, have)
	return nil // the next step uses the new state
}

// isRejection reports whether the primary may refuse the records of some name. BIND answers REFUSED
// to host names with underscores, and SERVFAIL to more records of a type than it allows
// (max-records-per-type).
func isRejection(err error) bool { return isRcode(err, dns.RcodeRefused, dns.RcodeServerFailure) }

// maxRefusals is the number of refused names without any accepted one after which the primary is
// considered to refuse everything.
const maxRefusals = 8

// handleRefusal handles a name whose records the primary refuses. It returns err, which ends the step,
// only if the primary seems to refuse everything.
func (s *session) handleRefusal(owner string, err error) error {
	s.rec.reject(owner)
	s.refusals++
	if !s.accepted && s.refusals >= maxRefusals {
		s.refusalErr = err
		return err
	}
	if !s.loggedRefusal {
		s.loggedRefusal = true
		s.cfg.Log.Warn("another DNS server refuses the records of a name, and maybe of others; see its log",
			"name", owner, "server", s.cfg.Server, "error", err)
	}
	return nil
}

// maxLoggedConflicts is the maximum number of conflicts logged one by one.
const maxLoggedConflicts = 10

// logConflicts logs names that are not published because other records exist there.
func (s *session) logConflicts() {
	for i, owner := range s.rec.conflicts {
		if i == maxLoggedConflicts {
			s.cfg.Log.Warn("more names are not published: they have other records",
				"names", len(s.rec.conflicts)-i, "server", s.cfg.Server)
			break
		}
		if version := s.newer[markerLabel+owner]; version > 0 {
			s.cfg.Log.Warn("a name is not published: its marker has a newer format; upgrade this program",
				"marker", markerLabel+owner, "format", version, "supported", markerVersion, "server", s.cfg.Server)
			continue
		}
		s.cfg.Log.Warn("a name is not published: it has other records", "name", owner, "server", s.cfg.Server)
	}
	s.rec.conflicts = nil
}

func (s *session) connect(ctx context.Context) error {
	if s.conn != nil {
		return nil
	}
	c, err := dial(ctx, s.cfg.Server, s.key.Load())
	if err != nil {
		return err
	}
	s.conn = c
	c.newer = &s.newer
	// Close does not wait for the primary.
	c.stop = context.AfterFunc(ctx, func() { _ = c.Close() })
	return nil
}

// disconnect closes the connection, if any. connect opens a new one when needed.
func (s *session) disconnect() {
	if s.conn == nil {
		return
	}
	s.conn.stop()
	if err := s.conn.Close(); err != nil && !errors.Is(err, net.ErrClosed) {
		s.cfg.Log.Warn("closing the connection to another DNS server failed", "server", s.cfg.Server, "error", err)
	}
	s.conn = nil
}

// logHeld logs once when removals go on hold.
func (s *session) logHeld(reason string) {
	if s.held == 0 {
		reason = ""
	}
	if reason != "" && s.heldReason == "" {
		s.cfg.Log.Info("removal of records at another DNS server is on hold",
			"server", s.cfg.Server, "records", s.held, "reason", reason)
	}
	s.heldReason = reason
}
