package gateway

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/sites/record"
	"github.com/gossip/gossip/agent/service"
)

type testStore struct{ *kv.Store }

func (testStore) Follow(string, func([]*kv.Entry, bool)) func() { return func() {} }

func (s testStore) WriteReserved(writes ...kv.Write) error {
	_, err := s.Store.WriteReserved(time.Now(), writes...)
	return err
}

func member(name, status string, ids ...string) api.Member {
	m := api.Member{Name: name, Addr: net.IPv4(10, 0, 0, 1), Status: status}
	for _, id := range ids {
		m.Registered = append(m.Registered, service.Instance{ID: id, Name: "web", Weight: 1, Status: service.Passing})
	}
	return m
}

func newWriter(size, perSecond int, sources int) *writer {
	w := &writer{site: "us", store: testStore{kv.New(kv.Config{Writer: "g", TombstoneTTL: time.Hour})}, queued: map[string]bool{}}
	for range sources {
		w.sources = append(w.sources, newReplica("us", size))
	}
	w.setLimits(size, perSecond)
	return w
}

func (w *writer) receive(source int, rec api.WatchRecord) error {
	if err := w.sources[source].stage(rec); err != nil {
		return err
	}
	nodes, growth, err := w.sources[source].commit()
	w.enqueue(nodes, growth)
	return err
}

// flush writes the queue, and returns the keys in the store.
func (w *writer) flush(t *testing.T, source int, rec api.WatchRecord) string {
	t.Helper()
	if err := w.receive(source, rec); err != nil {
		t.Fatal(err)
	}
	for now := time.Now(); len(w.queue) > 0; now = now.Add(time.Second) {
		if _, _, err := w.write(now); err != nil {
			t.Fatal(err)
		}
	}
	var keys []string
	for _, e := range record.Live(w.store, record.CopyPrefix("us")) {
		if keys = append(keys, strings.TrimPrefix(e.Key, record.CopyPrefix("us"))); strings.Contains(string(e.Value), "failed") {
			keys[len(keys)-1] += "(failed)"
		}
	}
	return strings.Join(keys, " ")
}

func members(list ...api.Member) api.WatchRecord { return api.WatchRecord{Members: list} }

func TestCopyFollowsTheWatch(t *testing.T) {
	t.Parallel()
	w := newWriter(1<<20, 100, 2)
	for _, step := range []struct {
		source int
		record api.WatchRecord
		want   string
	}{
		{0, members(member("a", "alive", "1", "2"), member("b", "alive", "1")), "a/ a/1 a/2 b/ b/1"},
		{1, members(member("a", "alive", "1", "2"), member("c", "alive", "1")), "a/ a/1 a/2 b/ b/1"},
		{0, members(member("a", "failed"), member("b", "failed")), "a/ a/1 a/2 b/(failed) b/1"}, // the other source reaches a
		{1, members(member("a", "failed")), "a/(failed) a/1 a/2 b/(failed) b/1"},
		{0, api.WatchRecord{Members: []api.Member{member("a", "alive")}, Deregistered: map[string][]string{"a": {"1", ""}}, Removed: []string{"b"}}, "a/ a/2"},
	} {
		if got := w.flush(t, step.source, step.record); got != step.want {
			t.Fatalf("%s, want %s", got, step.want)
		}
	}
	if r := w.sources[0]; len(r.nodes) != 1 || r.size != w.store.Stats().CopiesSize-kv.Size(record.NodeKey("us", "b"), nil)*3-2 {
		t.Errorf("%d nodes and %d bytes; the store has %d with three tombstones", len(r.nodes), r.size, w.store.Stats().CopiesSize)
	}
	if size := w.store.Stats().ReservedSize; size != 0 {
		t.Errorf("the copy takes %d bytes from the services of this site", size)
	}
}

func TestInvalidInputIsLeftOut(t *testing.T) {
	t.Parallel()
	w, a := newWriter(1<<20, 100, 1), member("a", "alive", "1", "2", "3", "4\n")
	a.Registered[0].Address, a.Registered[1].Name = "x;rm", "web\nserver evil"
	got := w.flush(t, 0, members(a, member("b\x1b", "alive", "1"), member(strings.Repeat("c", 600), "alive", "1"), member("d", "zombie", "1")))
	if problem := w.sources[0].problem(); got != "a/ a/3" || !strings.Contains(problem, `"1" on "a"`) {
		t.Errorf("%q; %s", got, problem)
	}
	got = w.flush(t, 0, api.WatchRecord{Removed: []string{"a", "b\x1b", strings.Repeat("c", 600), "d"}})
	if r := w.sources[0]; got != "" || r.problem() != "" || r.size != 0 {
		t.Errorf("%q; %s; %d bytes", got, r.problem(), r.size)
	}
}

func TestRateIsLimited(t *testing.T) {
	t.Parallel()
	w, written := newWriter(1<<20, 10, 1), 0
	for i := range 200 {
		if err := w.receive(0, members(member(fmt.Sprint("n", i), "alive", "1"))); err != nil {
			t.Fatal(err)
		}
	}
	start := time.Now()
	for now := start; now.Sub(start) <= 5*time.Second; now = now.Add(100 * time.Millisecond) {
		n, limited, err := w.write(now)
		if written += n; !limited || err != nil {
			t.Fatalf("after %d writes: %t, %v", written, limited, err)
		}
	}
	if want := (burstTime + 5) * 10; written < want-1 || written > want {
		t.Errorf("%d writes, want %d", written, want)
	}
}

func TestSizeIsLimited(t *testing.T) {
	t.Parallel()
	const limit = 10 << 10
	w := newWriter(limit, 1000, 1)
	for i := 0; w.fits(time.Now()); i++ { // one instance at a time, with ever new IDs
		if size := w.store.Stats().CopiesSize; size > limit || i > 100 {
			t.Fatalf("%d bytes after %d IDs", size, i)
		}
		w.flush(t, 0, api.WatchRecord{})
		rec := api.WatchRecord{Members: []api.Member{member("a", "alive", fmt.Sprint(i))}, Deregistered: map[string][]string{"a": {fmt.Sprint(i - 1)}}}
		if err := w.receive(0, rec); err != nil {
			t.Fatal(err)
		}
	}
	if size := w.store.Stats().CopiesSize; size < limit/2 {
		t.Errorf("full at %d bytes", size)
	}
	var err error
	for i := 0; err == nil && i < 100; i++ { // a revision that never ends
		err = w.sources[0].stage(members(member(fmt.Sprint("n", i), "alive", "1")))
	}
	if !errors.Is(err, errTooLarge) {
		t.Errorf("an endless revision: %v", err)
	}
}

func TestExpiredCertificateIsNamed(t *testing.T) {
	t.Parallel()
	cert := &x509.Certificate{NotAfter: time.Date(2020, 1, 2, 0, 0, 0, 0, time.UTC)}
	err := fmt.Errorf("TLS handshake: %w", &tls.CertificateVerificationError{
		Err: x509.CertificateInvalidError{Cert: cert, Reason: x509.Expired, Detail: "current time " + time.Now().String()},
	})
	if text, _ := explain(err); !strings.Contains(text, "has expired") || !strings.Contains(text, "2020-01-02") || strings.Contains(text, "current time") {
		t.Error(text)
	}
}
