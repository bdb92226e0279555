package update

import (
	"bytes"
	"encoding/binary"
	"maps"
	"slices"
	"strings"

	"github.com/miekg/dns"

	"github.com/gossip/gossip/dnsserver/internal/record"
)

// markerLabel is the prefix of a marker's name. A marker is a TXT record at the primary that says
// which cluster has published a name. Names without this cluster's marker are never changed.
const markerLabel = "_gossip."

// maxName is the maximum length of a name as text. Names whose marker would be longer are not
// published.
const maxName = 254

// presence says whether a record is wanted, known to be at the primary, or both.
type presence uint8

const (
	wanted presence = 1 << iota
	known
)

// nameState is the wanted and the known state of one name at the primary.
type nameState struct {
	records map[record.Record]presence // known only if the name is marked
	wanted  int                        // number of wanted records

	marked   bool // the name has the marker
	occupied bool // the name exists without the marker
	reported bool // that conflict was logged
	rejected bool // the primary refuses the records
	retrying bool // the records are tried again after a refusal
}

func (n *nameState) set(p presence, records []record.Record) {
	for _, r := range records {
		if p == wanted && n.records[r]&wanted == 0 {
			n.wanted++
		}
		n.records[r] |= p
	}
}

func (n *nameState) clear(p presence, records []record.Record) {
	for _, r := range records {
		if p == wanted && n.records[r]&wanted != 0 {
			n.wanted--
		}
		n.records[r] &^= p
		if n.records[r] == 0 {
			delete(n.records, r)
		}
	}
}

// setKnown replaces the known records.
func (n *nameState) setKnown(records []record.Record) {
	n.clear(known, slices.Collect(maps.Keys(n.records)))
	n.set(known, records)
}

// diff returns the records to remove and to add at the primary, in order.
func (n *nameState) diff() (removed, added []record.Record) {
	for r, p := range n.records {
		switch p {
		case known:
			removed = append(removed, r)
		case wanted:
			added = append(added, r)
		}
	}
	slices.Sort(removed)
	slices.Sort(added)
	return removed, added
}

// conflicts reports whether the name should be published, but has the records of another program.
func (n *nameState) conflicts() bool { return n.occupied && n.wanted > 0 }

// removalRejected reports whether the primary has refused a change that removes records.
func (n *nameState) removalRejected() bool {
	if !n.rejected {
		return false
	}
	removed, _ := n.diff()
	return len(removed) > 0
}

// change is the update of one name.
type change struct {
	name                       string
	createMarker, removeMarker bool // the marker record
	removed, added             []record.Record
}

// reconciler compares the wanted with the known records at the primary and plans the updates. It
// does no I/O and is used by one goroutine.
type reconciler struct {
	marker    string // text of the marker record
	names     map[string]*nameState
	dirty     map[string]struct{} // names that may differ from the primary
	conflicts []string            // new conflicts with other records, not yet logged
}

func newReconciler(marker string) *reconciler {
	return &reconciler{marker: marker, names: map[string]*nameState{}, dirty: map[string]struct{}{}}
}

// name returns the state of a name, and creates it if there is none.
func (r *reconciler) name(owner string) *nameState {
	n := r.names[owner]
	if n == nil {
		n = &nameState{records: map[record.Record]presence{}}
		r.names[owner] = n
	}
	return n
}

// want changes the wanted records at a name.
func (r *reconciler) want(owner string, removed, added []record.Record) {
	if len(owner)+len(markerLabel) > maxName {
		return
	}
	n := r.name(owner)
	n.clear(wanted, removed)
	n.set(wanted, added)
	n.rejected = false
	r.dirty[owner] = struct{}{}
}

// count returns the number of names that are published, not up to date, in conflict with other
// records, and refused by the primary.
func (r *reconciler) count() (published, pending, conflicts, rejected int) {
	for _, n := range r.names {
		if n.rejected {
			rejected++
		}
		if n.marked {
			published++
		}
		if n.conflicts() {
			conflicts++
		}
	}
	return published, len(r.dirty), conflicts, rejected
}

// first returns the alphabetically first name that matches, or "".
func (r *reconciler) first(matches func(*nameState) bool) string {
	found := ""
	for owner, n := range r.names {
		if matches(n) && (found == "" || owner < found) {
			found = owner
		}
	}
	return found
}

// countNodes returns the nodes whose names will be removed, in order, and the number of published
// nodes. suffix is the part of their names after the node.
func (r *reconciler) countNodes(suffix string) (removed []string, published int) {
	for owner, n := range r.names {
		node, ok := nodeOf(owner, suffix)
		if !ok || !n.marked {
			continue
		}
		published++
		if n.wanted == 0 {
			removed = append(removed, node)
		}
	}
	slices.Sort(removed)
	return removed, published
}

// load replaces the known state: the marked names with their records, and all other names.
// Everything is compared again.
func (r *reconciler) load(marked map[string][]record.Record, unmarked map[string]struct{}) {
	for owner, n := range r.names {
		_, n.occupied = unmarked[owner]
		_, n.marked = marked[owner]
		n.setKnown(nil)
		n.rejected = false
		if n.marked || n.occupied || n.wanted > 0 {
			r.dirty[owner] = struct{}{}
		}
	}
	for owner, records := range marked {
		n := r.name(owner)
		n.marked = true
		n.occupied = false
		n.setKnown(records)
		r.dirty[owner] = struct{}{}
	}
}

// plan returns the changes to send to the primary, sorted by name. It looks only at the dirty names,
// whose records there may differ from the wanted ones. A name that needs no change stops being dirty,
// and a name with foreign records is added to r.conflicts. If hold is set, records are only added or
// get another TTL, and held counts the removals that have to wait.
func (r *reconciler) plan(hold bool) (changes []change, held int) {
	for _, owner := range slices.Sorted(maps.Keys(r.dirty)) {
		n := r.names[owner]
		switch {
		case n.wanted == 0 && !n.marked:
			// There is nothing to publish and nothing to remove, so forget the name.
			delete(r.dirty, owner)
			delete(r.names, owner)
			continue
		case n.occupied:
			// The name has foreign records, which must stay. Report the conflict once.
			if n.wanted > 0 && !n.reported {
				n.reported = true
				r.conflicts = append(r.conflicts, owner)
			}
			delete(r.dirty, owner)
			continue
		case n.rejected:
			continue // the primary has refused the name; wait until its records change, or for a retry
		}

		c := change{name: owner}
		c.removed, c.added = n.diff()
		heldForName := 0
		if hold {
			heldForName = holdRemovals(&c)
		}
		held += heldForName

		// A marker record says that this cluster owns the name. It is added with the name's first
		// record, and removed with its last.
		c.createMarker = !n.marked
		c.removeMarker = n.wanted == 0 && heldForName == 0

		switch {
		case len(c.removed) > 0 || len(c.added) > 0 || c.removeMarker:
			changes = append(changes, c)
		case heldForName == 0:
			delete(r.dirty, owner) // up to date
		}
	}
	return changes, held
}

// holdRemovals takes the removals out of a change, and returns how many it took. A removal stays if
// the change adds the same record again with another TTL.
func holdRemovals(c *change) (held int) {
	replaced := c.removed[:0]
	for _, old := range c.removed {
		if sameData(old, c.added) {
			replaced = append(replaced, old)
		} else {
			held++
		}
	}
	c.removed = replaced
	return held
}

// done updates what is known about the primary's records, after it has accepted these changes.
func (r *reconciler) done(changes []change) {
	retrySucceeded := false
	for _, c := range changes {
		n := r.name(c.name)
		n.clear(known, c.removed)
		n.set(known, c.added)
		n.marked = !c.removeMarker
		retrySucceeded = retrySucceeded || n.retrying
		n.retrying = false

		// The name stays dirty if removals are on hold, or if this was only a part of its change.
		if n.wanted > 0 {
			if removed, added := n.diff(); len(removed)+len(added) == 0 {
				delete(r.dirty, c.name)
			}
		} else if c.removeMarker {
			delete(r.names, c.name)
			delete(r.dirty, c.name)
		}
	}

	if retrySucceeded {
		r.retryAll() // the primary accepted a name that it had refused, so it may accept others
	}
}

// setName replaces the known state of one name, after a failed prerequisite.
func (r *reconciler) setName(owner string, owned bool, have []record.Record) {
	n := r.name(owner)
	n.occupied = !owned && !n.marked // the name was believed free but has other records
	n.marked = owned
	n.setKnown(have)
	r.dirty[owner] = struct{}{}
}

// reject stores that the primary refuses the records at a name. They are not sent again until they
// change or are retried.
func (r *reconciler) reject(owner string) {
	n := r.name(owner)
	n.rejected = true
	n.retrying = false
}

// isObsolete reports whether a change cannot be sent any more because an earlier part of it failed.
func (r *reconciler) isObsolete(c change) bool {
	n := r.name(c.name)
	markerMissing := !c.createMarker && !n.marked
	return n.rejected || n.occupied || markerMissing
}

// retryAll schedules all rejected names again.
func (r *reconciler) retryAll() { r.retry(len(r.names)) }

// retry schedules up to limit rejected names again. If one is accepted, all are retried.
func (r *reconciler) retry(limit int) {
	for owner, n := range r.names {
		if limit == 0 {
			return
		}
		if n.rejected {
			n.rejected = false
			n.retrying = true
			r.dirty[owner] = struct{}{}
			limit--
		}
	}
}

func (r *reconciler) markerOf(owner string) dns.RR {
	return &dns.TXT{
		Hdr: dns.RR_Header{Name: markerLabel + owner, Rrtype: dns.TypeTXT, Class: dns.ClassINET, Ttl: markerTTL},
		Txt: []string{r.marker},
	}
}

// markerTTL is in seconds. Only updaters query markers.
const markerTTL = 60

// message builds the update message for some names (RFC 2136). Its prerequisites ensure that each
// name has the marker or is free.
func (r *reconciler) message(zone string, changes []change) *dns.Msg {
	m := new(dns.Msg).SetUpdate(zone)
	m.Compress = true

	// The prerequisite section.
	for _, c := range changes {
		marker := r.markerOf(c.name)
		if c.createMarker {
			m.NameNotUsed([]dns.RR{anyOf(c.name)})
			m.RRsetNotUsed([]dns.RR{marker})
		} else {
			m.Used([]dns.RR{dns.Copy(marker)})
		}
	}

	// The update section.
	for _, c := range changes {
		marker := r.markerOf(c.name)
		m.Remove(unpack(c.removed))
		m.Insert(unpack(c.added))
		switch {
		case c.createMarker:
			m.Insert([]dns.RR{marker})
		case c.removeMarker:
			m.Remove([]dns.RR{marker})
		}
	}
	return m
}

func anyOf(owner string) dns.RR {
	return &dns.ANY{Hdr: dns.RR_Header{Name: owner, Rrtype: dns.TypeANY, Class: dns.ClassINET}}
}

// Limits of one update message.
const (
	maxBatchNames  = 100
	maxBatchOctets = 32 << 10 // before compression
)

// split splits the change of one name into parts that fit into a message, removals first. The
// marker is added with the first part and removed with the last.
func split(c change) []change {
	if size(c) <= maxBatchOctets {
		return []change{c}
	}

	var out []change
	part := change{name: c.name, createMarker: c.createMarker}
	makeRoomFor := func(r record.Record) {
		if size(part)+len(r) > maxBatchOctets {
			out = append(out, part)
			part = change{name: c.name}
		}
	}
	for _, r := range c.removed {
		makeRoomFor(r)
		part.removed = append(part.removed, r)
	}
	for _, r := range c.added {
		makeRoomFor(r)
		part.added = append(part.added, r)
	}

	part.removeMarker = c.removeMarker
	return append(out, part)
}

// size returns an upper bound for the size of a change in a message.
func size(c change) int {
	n := 4 * (len(c.name) + len(markerLabel) + 12)
	for _, list := range [][]record.Record{c.removed, c.added} {
		for _, r := range list {
			n += len(r)
		}
	}
	return n
}

// batches groups changes into messages of at most maxBatchNames names and maxBatchOctets octets.
func batches(all []change) [][]change {
	var changes []change
	for _, c := range all {
		changes = append(changes, split(c)...)
	}

	var out [][]change
	total := 0 // octets in the current batch, which is changes[start:i]
	start := 0
	for i, c := range changes {
		n := size(c)
		full := total+n > maxBatchOctets || i-start == maxBatchNames
		// Parts of the same name need separate messages, as prerequisites are checked before any
		// change of a message.
		if i > start && (full || c.name == changes[i-1].name) {
			out = append(out, changes[start:i])
			total = 0
			start = i
		}
		total += n
	}
	if start < len(changes) {
		out = append(out, changes[start:])
	}
	return out
}

// sameData reports whether the list has the record with any TTL.
func sameData(r record.Record, list []record.Record) bool {
	data := withoutTTL(r)
	return slices.ContainsFunc(list, func(o record.Record) bool { return bytes.Equal(withoutTTL(o), data) })
}

func withoutTTL(r record.Record) []byte {
	b := []byte(r)
	binary.BigEndian.PutUint32(b[nameEnd(r)+4:], 0)
	return b
}

// nameEnd returns the offset after the owner.
func nameEnd(r record.Record) int {
	off := 0
	for r[off] != 0 {
		off += 1 + int(r[off])
	}
	return off + 1
}

func unpack(records []record.Record) []dns.RR {
	rrs := make([]dns.RR, len(records))
	for i, r := range records {
		rrs[i] = r.RR()
	}
	return rrs
}

// renamer replaces the zone's origin by a name at the primary.
type renamer struct{ from, to string }

func (r renamer) name(s string) string {
	if s == r.from {
		return r.to
	}
	if head, ok := strings.CutSuffix(s, "."+r.from); ok {
		return head + "." + r.to
	}
	return s
}

// records renames the owners and targets of records.
func (r renamer) records(rrs []dns.RR) []record.Record {
	var out []record.Record
	for _, rr := range rrs {
		rr.Header().Name = r.name(rr.Header().Name)
		switch rr := rr.(type) {
		case *dns.SRV:
			rr.Target = r.name(rr.Target)
		case *dns.PTR:
			rr.Ptr = r.name(rr.Ptr)
		}
		if packed, err := record.Pack(rr); err == nil {
			out = append(out, packed)
		}
	}
	return out
}
