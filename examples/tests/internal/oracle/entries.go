package oracle

import (
	"maps"
	"slices"
	"time"
)

// Deleted is the value of a key that was deleted, or never written.
const Deleted = ""

// Outcome is what the command of a write has reported.
type Outcome int

// The outcomes of a write.
const (
	Unknown   Outcome = iota // the command still runs, or has failed; the write may take effect
	Confirmed                // the write must last
	Refused                  // the command has reported that nothing was changed
)

type write struct {
	value   string
	outcome Outcome
}

// gives reports whether the write can have led to the value.
func (w write) gives(value string) bool { return w.value == value && w.outcome != Refused }

// writeLog has all writes to a cluster, by key and oldest first.
type writeLog struct {
	writes map[string][]write
	mixed  *writeLog // of a cluster that the operator has joined to this one
}

// disk is what a host has shown since its data directory was last empty.
type disk struct {
	seen  map[string]int // by key: the index of the newest write in an answer
	runs  []run
	stale map[string]bool // keys of the cluster from which the host has moved
}

type run struct {
	key, value string
	at         time.Time
}

func newDisk() disk { return disk{seen: map[string]int{}} }

// forgetSince allows a killed agent to fetch recent writes again, and to repeat their handlers.
func (d *disk) forgetSince(t time.Time) {
	clear(d.seen)
	d.runs = slices.DeleteFunc(d.runs, func(r run) bool { return r.at.After(t) })
}

func (o *Oracle) writeLog(cluster string) *writeLog {
	if o.writeLogs[cluster] == nil {
		o.writeLogs[cluster] = &writeLog{writes: map[string][]write{}}
	}
	return o.writeLogs[cluster]
}

// movedDisk returns the disk of a host that has left the cluster. Its handlers may remove each key.
func (l *writeLog) movedDisk() disk {
	d := newDisk()
	d.stale = map[string]bool{}
	for key := range l.writes {
		d.stale[key] = true
	}
	return d
}

// Write records a write or deletion before its command runs. Call report when it has ended.
func (o *Oracle) Write(cluster, key, value string, now time.Time) (report func(Outcome)) {
	defer o.lock()()
	l := o.writeLog(cluster)
	index := len(l.writes[key])
	l.writes[key] = append(l.writes[key], write{value: value})
	o.extendDeadline(now.Add(Change))
	return func(outcome Outcome) {
		defer o.lock()()
		l.writes[key][index].outcome = outcome
	}
}

// Wiped records that the data directory of a host is empty.
func (o *Oracle) Wiped(id string) {
	defer o.lock()()
	o.host(id).disk = newDisk()
}

// Cloned records that a new host has a copy of the data directory of another one.
func (o *Oracle) Cloned(from, to string) {
	defer o.lock()()
	source := o.host(from)
	clone := o.host(to)
	clone.Cluster = source.Cluster
	clone.disk = disk{maps.Clone(source.disk.seen), slices.Clone(source.disk.runs), source.disk.stale}
}

// Joined records that the operator has joined two clusters. Until Parted, each may have the entries
// and the instances of the other.
func (o *Oracle) Joined(a, b string) {
	defer o.lock()()
	o.writeLog(a).mixed = o.writeLog(b)
	o.writeLog(b).mixed = o.writeLog(a)
}

// Parted records that the operator has removed the hosts and entries of the other cluster.
func (o *Oracle) Parted(cluster string) {
	defer o.lock()()
	o.writeLog(cluster).mixed = nil
}

// count returns how often the value was written, in this cluster or in one that is joined to it.
func (l *writeLog) count(key, value string) (n int) {
	for _, source := range []*writeLog{l, l.mixed} {
		if source == nil {
			continue
		}
		for _, w := range source.writes[key] {
			if w.gives(value) {
				n++
			}
		}
	}
	return n
}

// HandlerRan judges a run of the entry handler of a host. The handler may run once for each write
// of this key and value. The count begins again when the host gets an empty disk.
func (o *Oracle) HandlerRan(id, key, value string, now time.Time) *Finding {
	defer o.lock()()
	h := o.host(id)
	allowed := o.writeLog(h.Cluster).count(key, value)
	if value == Deleted && h.disk.stale[key] {
		allowed++ // a host that has moved may remove each key of its former cluster once
	}

	h.disk.runs = append(h.disk.runs, run{key, value, now})
	runs := 0
	for _, r := range h.disk.runs {
		if r.key == key && r.value == value {
			runs++
		}
	}

	switch {
	case runs <= allowed:
		return nil
	case allowed > 0:
		return newFinding(NeedlessRun, id, "ran its handler again for %s", describe(key, value))
	case value == Deleted:
		return newFinding(LostEntry, id, "ran its handler for a deletion of %s, which no client deleted", key)
	}
	return newFinding(ForeignEntry, id, "ran its handler for %s, which no client wrote to %s",
		describe(key, value), h.Cluster)
}

// judgeEntries finds values that no client wrote to the cluster, and values that are older than
// those which the host had. It records in d how far the host has come in the writes of each key.
func (l *writeLog) judgeEntries(id string, d *disk, entries map[string]string) *Finding {
	for _, key := range slices.Sorted(maps.Keys(entries)) {
		if l.count(key, entries[key]) == 0 {
			return newFinding(ForeignEntry, id, "has %s, which no client wrote to its cluster", describe(key, entries[key]))
		}
	}
	if l.mixed != nil {
		return nil // the writes of two clusters have no common order
	}

	for _, key := range slices.Sorted(maps.Keys(l.writes)) {
		from, had := d.seen[key]
		if !had && entries[key] == Deleted {
			continue // the key has not reached the host yet
		}
		// The value must come from the last write that the host has shown, or from a later one.
		ahead := slices.IndexFunc(l.writes[key][from:], func(w write) bool { return w.gives(entries[key]) })
		if ahead < 0 {
			return newFinding(LostEntry, id, "had %s, and now has %s",
				describe(key, l.writes[key][from].value), describe(key, entries[key]))
		}
		d.seen[key] = from + ahead
	}
	return nil
}

// judgeComplete requires that each key has the value of its last confirmed write, or of a later
// write whose outcome is unknown. The entries must also equal those of another member, peer.
func (l *writeLog) judgeComplete(id string, entries, peer map[string]string) *Finding {
	for _, key := range slices.Sorted(maps.Keys(l.writes)) {
		valid := []string{Deleted}
		for _, w := range l.writes[key] {
			switch w.outcome {
			case Confirmed:
				valid = []string{w.value}
			case Unknown:
				valid = append(valid, w.value)
			}
		}
		if !slices.Contains(valid, entries[key]) {
			return newFinding(LostEntry, id, "has %s, not %s", describe(key, entries[key]), describe(key, valid[0]))
		}
	}

	if !maps.Equal(entries, peer) {
		return newFinding(SplitCluster, id, "has the entries %v, but another member has %v", entries, peer)
	}
	return nil
}

func describe(key, value string) string {
	if value == Deleted {
		return "no " + key
	}
	return key + "=" + value
}
