package compat

import "testing"

// leftover is all that the writing half of a test hands to its reading half.
type leftover struct {
	hosts     []*host
	installer *installerHost // is added to hosts
	balancer  *balancer      // its agents are added to hosts
	front     front          // as are these
	dir       string         // a directory of no host

	// notes have what the writer's commands have shown. They pass through JSON.
	notes object
}

// written returns the data of a writer, with its agents stopped. It calls write, unless the writer is
// recorded. Load balancers and the sockets of an installer keep running, or are started again. write
// must stop gossip-lbsync, and pass all values through its result.
//
// A recording is read years later, so what write creates must not expire. Only the times in the files
// and notes that match dated move with the clock.
func written(t *testing.T, writer *build, write func() leftover) leftover {
	t.Helper()
	if writer.recorded() {
		return restore(t, recordingOf(t, writer))
	}

	l := write()
	if l.installer != nil {
		l.hosts = []*host{l.installer.host}
	}
	if l.front.balancer != nil {
		l.balancer = l.front.balancer
	}
	if l.balancer != nil {
		l.hosts = l.balancer.hosts
	}
	stopAll(l.hosts)
	l.notes = decode[object](t, encode(t, l.notes))

	if *record != "" {
		l.save(t, recordingOf(t, writer))
		t.Skip("recorded")
	}
	return l
}

// noted returns a note, which must exist.
func noted[T any](t *testing.T, l leftover, name string) T {
	t.Helper()
	if l.notes[name] == nil {
		t.Fatalf("the writer has left no note %q; if it is new, record the releases again", name)
	}
	return decode[T](t, encode(t, l.notes[name]))
}
