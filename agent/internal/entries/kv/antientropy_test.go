package kv

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"
)

// TestCompare: after a comparison an agent has all that the other one had, and after another one in turn they are equal.
func TestCompare(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ common, onlyA, onlyB, large int }{
		{0, 0, 0, 0}, {0, 0, 1, 0}, {0, 0, 2000, 0}, {3000, 1, 1, 0}, {1000, 400, 300, 0}, {5, 2, 2, 3},
	} {
		a := New(Config{Writer: "a", Limit: 64 << 20, TombstoneTTL: ttl})
		b := New(Config{Writer: "b", Limit: 64 << 20, TombstoneTTL: ttl})
		for i := range tt.common {
			b.Merge(start, put(t, a, start, fmt.Sprint("common/", i), "old"))
		}
		for i := range tt.onlyA {
			put(t, a, start, fmt.Sprint("a/", i), "value")
			put(t, a, start, fmt.Sprint("common/", 2*i), "from a")
		}
		for i := range tt.onlyB {
			put(t, b, start.Add(time.Second), fmt.Sprint("b/", i), strings.Repeat("value", i%100))
			remove(t, b, start.Add(time.Second), fmt.Sprint("common/", 3*i))
		}
		for i := range tt.large {
			put(t, b, start, fmt.Sprint("large/", i), strings.Repeat("x", MaxValue))
		}
		questions := 0
		count := func(ask Ask) Ask {
			return func(q []byte) ([]byte, error) {
				questions++
				answer, err := ask(q)
				if len(answer) > MaxAnswer || len(q) > MaxAnswer {
					t.Errorf("%+v: a question of %d bytes, answer of %d", tt, len(q), len(answer))
				}
				return answer, err
			}
		}
		equal := a.Digest() == b.Digest()
		if c, err := a.Compare(start, AllEntries, count(ask(start, b))); err != nil || c.Equal != equal {
			t.Errorf("%+v: got %+v, %v", tt, c, err)
		}
		compare(t, start, b, a)
		if a.Digest() != b.Digest() || content(a) != content(b) || a.Stats().Size != b.Stats().Size {
			t.Errorf("%+v: the stores differ", tt)
		}
		if !equal && questions > 6+tt.large {
			t.Errorf("%+v: %d questions", tt, questions)
		}
		if c := compare(t, start, a, b); !c.Equal {
			t.Errorf("%+v: the second comparison found a difference", tt)
		}
	}
}

// TestGossip: whatever messages are lost, repeated and reordered, and whatever partitions there are, comparisons with random
// members make all stores equal, with the newest values.
func TestGossip(t *testing.T) {
	t.Parallel()
	for seed := range uint64(50) {
		r := rand.New(rand.NewPCG(seed, 2))
		stores := make([]*Store, 8)
		for i := range stores {
			stores[i] = newStore(fmt.Sprint("n", i))
		}
		newest := map[string]*Entry{}
		for step := range 300 {
			now := start.Add(time.Duration(step) * time.Millisecond)
			i := r.IntN(len(stores))
			entries, err := stores[i].Write(now.Add(time.Duration(i)*time.Hour), Write{
				Key: fmt.Sprint("k", r.IntN(40)), Value: fmt.Append(nil, step), Delete: r.IntN(5) == 0,
			})
			if err != nil {
				t.Fatal(err)
			}
			for _, e := range entries {
				if e.newer(newest[e.Key]) {
					newest[e.Key] = e
				}
				for j, s := range stores {
					if half := len(stores) / 2; r.IntN(3) > 0 && (step < 100 || i < half == (j < half)) {
						s.Merge(now, e)
					}
				}
			}
		}
		for range 12 {
			for i, s := range stores {
				if j := r.IntN(len(stores)); j != i {
					compare(t, start, s, stores[j])
				}
			}
		}
		for _, s := range stores {
			if s.Digest() != stores[0].Digest() {
				t.Errorf("seed %d: the digests differ", seed)
			}
		}
		for key, e := range newest {
			if got := stores[0].Get(key); got == nil || got.sum != e.sum {
				t.Errorf("seed %d: %s is %+v, want %+v", seed, key, got, e)
			}
		}
	}
}

// TestForgetTogether: stores do not differ because one agent forgets a tombstone a little earlier than the other.
func TestForgetTogether(t *testing.T) {
	t.Parallel()
	a, b := newStore("a"), newStore("b")
	for _, deleted := range []bool{false, true} {
		if _, err := a.WriteReserved(start, Write{Key: "_key", Delete: deleted}); err != nil {
			t.Fatal(err)
		}
	}
	compare(t, start, b, a)
	now := start.Add(a.cfg.TombstoneTTL + time.Second)
	a.Expire(now)
	if c := compare(t, now.Add(-time.Minute), b, a); c.Expired != 1 || a.Digest() != b.Digest() {
		t.Errorf("expired %v, want the tombstone that the other agent has forgotten", c.Expired)
	}
}

func FuzzAnswer(f *testing.F) {
	s := newStore("a")
	for i := range 20 {
		if _, err := s.Write(start, Write{Key: fmt.Sprint(i), Value: []byte("v")}); err != nil {
			f.Fatal(err)
		}
	}
	other := newStore("b")
	_, err := other.Compare(start, AllEntries, func(q []byte) ([]byte, error) {
		f.Add(q)
		answer, _, err := s.Answer(start, AllEntries, q, MaxAnswer)
		f.Add(answer)
		return answer, err
	})
	if err != nil {
		f.Fatal(err)
	}
	f.Add(s.Get("1").AppendMessage(nil, "a", 1000))
	f.Add(s.Get("1").AppendMessage(nil, "a", 1))
	f.Add(s.Get("1").appendTail(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		if _, _, err := s.Answer(start, AllEntries, b, MaxAnswer); err != nil && !errors.Is(err, ErrDamaged) {
			t.Errorf("answer: %v", err)
		}
		if e, from, err := DecodeMessage(b); err == nil && from == "" {
			if again, _, err := DecodeMessage(e.AppendMessage(nil, "a", 1<<20)); err != nil || again.sum != e.sum {
				t.Errorf("%+v became %+v, %v", e, again, err)
			}
		}
		_, _ = newStore("c").Compare(start, AllEntries, func([]byte) ([]byte, error) { return b, nil })
	})
}

// keyInBucketOf returns another key in the bucket of a key.
func keyInBucketOf(key string) string {
	bucket := func(key string) uint8 { return (&Entry{Key: key}).seal().bucket }
	for i := 0; ; i++ {
		if other := fmt.Sprint("neighbour", i); bucket(other) == bucket(key) {
			return other
		}
	}
}

// largeValue is only announced in an answer, and must be fetched.
var largeValue = strings.Repeat("v", inlineSize+1)

// askIn is ask for a scope and a limit of the answer. It appends the kind of each question to kinds.
func askIn(scope Scope, other *Store, limit int, kinds *[]byte) Ask {
	return func(question []byte) ([]byte, error) {
		*kinds = append(*kinds, question[0])
		answer, _, err := other.Answer(start, scope, question, limit)
		return answer, err
	}
}

// Either side alone keeps the private entries of two stores apart, even if the other asks for all
// entries, or answers with all.
func TestOtherStoreGetsOnlyPublicEntries(t *testing.T) {
	t.Parallel()
	const service = ServicePrefix + "b/web"
	other := newStore("b")
	for _, key := range []string{service, keyInBucketOf(service), "_token/b", "_cluster/b"} {
		other.Load(valueAt(start, key, ""))
	}
	other.Load(valueAt(start, "large", largeValue), valueAt(start, "_site/large", largeValue))

	for _, tt := range []struct{ asks, answers Scope }{
		{PublicEntries, PublicEntries}, {PublicEntries, AllEntries}, {AllEntries, PublicEntries},
	} {
		s := newStore("a")
		_, err := s.Compare(start, tt.asks, askIn(tt.answers, other, MaxAnswer, new([]byte)))
		if got := storedKeys(s); err != nil || got != service+" _site/large" {
			t.Errorf("%+v: got %q, %v", tt, got, err)
		}
	}
}

func TestOtherStoreCannotFetchAPrivateValue(t *testing.T) {
	t.Parallel()
	other := newStore("b")
	token := putReserved(t, other, start, "_token/b", "secret")
	service := putReserved(t, other, start, "_service/b/web", "")

	var fetched []*Entry
	asks := askIn(PublicEntries, other, MaxAnswer, new([]byte))
	err := newStore("a").Fetch([]*Entry{token, service}, asks, func(entries []*Entry) bool {
		fetched = append(fetched, entries...)
		return true
	})
	if err != nil || keysOf(fetched) != service.Key {
		t.Errorf("got %q, %v", keysOf(fetched), err)
	}
}

func TestPrivateEntriesAreNoDifferenceBetweenTwoStores(t *testing.T) {
	t.Parallel()
	s, other := newStore("a"), newStore("b")
	put(t, s, start, "k", "of a")
	put(t, other, start, "k", "of b")
	putReserved(t, other, start, "_service/b/web", "old")
	s.Merge(start, putReserved(t, other, start, "_service/b/web", "new"))

	var kinds []byte
	c, err := s.Compare(start, PublicEntries, askIn(PublicEntries, other, MaxAnswer, &kinds))
	if err != nil || !c.Equal || len(kinds) != 1 {
		t.Errorf("got %+v, %v after the questions %v", c, err, kinds)
	}
}

// What one store has forgotten says nothing about the entries of another store.
func TestOtherStoreShowsNoDeletions(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ asks, answers Scope }{
		{PublicEntries, PublicEntries}, {PublicEntries, AllEntries}, {AllEntries, PublicEntries},
	} {
		c := newComeback()
		c.entry.Key = ServicePrefix + "b/web"
		c.away.Load(c.entry)
		before := c.away.Presence()
		comparison := func(s, other *Store) {
			_, err := s.Compare(c.now, tt.asks, func(question []byte) ([]byte, error) {
				answer, _, err := other.Answer(c.now, tt.answers, question, MaxAnswer)
				return answer, err
			})
			if err != nil {
				t.Fatal(err)
			}
		}

		comparison(c.away, c.peer)
		wantKeys(t, c.away, c.entry.Key)
		if got := c.away.Presence(); got.Expired != 0 || tt.asks == PublicEntries && got != before {
			t.Errorf("%+v: the presence has become %+v", tt, got)
		}

		// In the other direction, nothing is withheld.
		c.away.SetPresence(before)
		comparison(c.peer, c.away)
		wantKeys(t, c.peer, c.entry.Key)
	}
}

// An agent that is behind starts a comparison of its own.
func TestAnsweringAgentNoticesThatItIsBehind(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		asking, answering string // their only keys
		presence          Presence
		want              bool
	}{
		"equal stores":               {"k", "k", Presence{}, false},
		"it lacks an entry":          {"k", "", Presence{}, true},
		"it has more entries":        {"", "k", Presence{}, false},
		"it has more in that bucket": {"k", "k " + keyInBucketOf("k"), Presence{}, false},
		"the other has expired more": {"k", "k", Presence{Expired: 5}, true},
		"the other forgot more":      {"", "k", Presence{Forgot: 5}, true},
		"that makes no difference":   {"k", "k", Presence{Forgot: 5}, false},
	} {
		s, other := newStore("a"), newStore("b")
		s.SetPresence(tt.presence)
		for store, keys := range map[*Store]string{s: tt.asking, other: tt.answering} {
			for key := range strings.FieldsSeq(keys) {
				store.Load(valueAt(start, key, ""))
			}
		}

		got := false
		_, err := s.Compare(start, AllEntries, func(question []byte) ([]byte, error) {
			answer, behind, err := other.Answer(start, AllEntries, question, MaxAnswer)
			got = got || behind
			return answer, err
		})
		if err != nil || got != tt.want {
			t.Errorf("%s: behind: %t, %v", name, got, err)
		}
	}
}

func TestDiffersFromComplete(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ differs, partial, want bool }{
		{false, false, false}, {true, false, true}, {true, true, false},
	} {
		other := New(Config{Partial: func() bool { return tt.partial }})
		if tt.differs {
			other.Load(valueAt(start, "k", ""))
		}
		answer, err := ask(start, other)(newStore("a").digestQuestion(start, AllEntries))
		if err != nil || DiffersFromComplete(answer) != tt.want || DiffersFromComplete(answer[:5]) {
			t.Errorf("%+v: the answer %x, %v", tt, answer, err)
		}
	}
}

func TestResultOfAComparison(t *testing.T) {
	t.Parallel()
	s, other := newStore("a"), newStore("b")
	put(t, s, start, "k", "lost")
	other.Load(valueAt(start.Add(time.Hour), "k", "won"), valueAt(start, "large", largeValue))

	c := compare(t, start, s, other)
	if keysOf(c.New) != "k large" || valuesOf(c.Lost) != "lost" || c.OwnFuture {
		t.Errorf("new %q, lost %q, own future: %t", keysOf(c.New), valuesOf(c.Lost), c.OwnFuture)
	}

	for ahead, want := range map[time.Duration]bool{365 * day: false, 366 * day: true} {
		fast := newStore("fast")
		fast.Load(valueAt(start.Add(ahead), "k", ""))
		if got := compare(t, start, fast, other).OwnFuture; got != want {
			t.Errorf("%v ahead: own future: %t", ahead, got)
		}
	}
}

func TestGained(t *testing.T) {
	t.Parallel()
	one := []*Entry{sample()}
	for _, c := range []Compared{{Merged: Merged{New: one}}, {Dropped: one}, {Expired: 1}} {
		if !c.Gained() {
			t.Errorf("%+v counts as no change", c)
		}
	}
	if c := (Compared{Merged: Merged{Lost: one, Future: one, Rejected: 1}}); c.Gained() {
		t.Errorf("%+v counts as a change", c)
	}
}

// An answer may have to fit into a packet.
func TestShortAnswersBringAllEntries(t *testing.T) {
	t.Parallel()
	s, other := newStore("a"), newStore("b")
	for i := range 3 {
		put(t, other, start, fmt.Sprint("large", i), largeValue)
	}

	var kinds []byte
	_, err := s.Compare(start, AllEntries, askIn(AllEntries, other, 1, &kinds))
	want := []byte{askDigest, askBuckets, askEntries, askValues, askEntries, askValues, askEntries, askValues}
	if err != nil || s.Digest() != other.Digest() || !bytes.Equal(kinds, want) {
		t.Errorf("got %q, %v after the questions %v", storedKeys(s), err, kinds)
	}
}

// The other agent reads no more than MaxAnswer bytes, whatever limit the caller has set.
func TestAnswersStayBelowTheMaximum(t *testing.T) {
	t.Parallel()
	other := newStore("b")
	for i := range 200 {
		other.Load(valueAt(start, fmt.Sprint(i), largeValue[:inlineSize]))
	}

	s := newStore("a")
	_, err := s.Compare(start, AllEntries, func(question []byte) ([]byte, error) {
		answer, _, err := other.Answer(start, AllEntries, question, math.MaxInt)
		if len(answer) > MaxAnswer || question[0] == askValues {
			t.Errorf("the answer to the question %d has %d bytes", question[0], len(answer))
		}
		return answer, err
	})
	if err != nil || s.Digest() != other.Digest() {
		t.Errorf("the stores differ: %v", err)
	}
}

func TestQuestionsAreLimited(t *testing.T) {
	t.Parallel()
	s, other := New(Config{Limit: 8 << 20}), newStore("b")
	var announced []*Entry
	for i := range 10_000 {
		e := valueAt(start, fmt.Sprint(i), "").seal()
		s.Load(e)
		announced = append(announced, e)
	}

	limited := func(question []byte) ([]byte, error) {
		if len(question) > questionSize+1000 {
			t.Errorf("the question %d has %d bytes", question[0], len(question))
		}
		return ask(start, other)(question)
	}
	_, compareErr := s.Compare(start, AllEntries, limited)
	fetchErr := other.Fetch(announced, limited, func([]*Entry) bool { return true })
	if err := errors.Join(compareErr, fetchErr); err != nil {
		t.Error(err)
	}
}

// Each comparison of a full store would otherwise transfer all the values that do not fit.
func TestFullStoreFetchesOnlyWhatMayFit(t *testing.T) {
	t.Parallel()
	s, other := New(Config{Writer: "a", Limit: 100, TombstoneTTL: ttl}), newStore("b")
	for i := range 20 {
		s.Load(put(t, other, start, fmt.Sprint("small", i), ""))
		put(t, other, start, fmt.Sprint("small", i), largeValue)
		put(t, other, start, fmt.Sprint("new", i), "")
		put(t, other, start, fmt.Sprint("large", i), largeValue)
	}

	var kinds []byte
	c, err := s.Compare(start, AllEntries, askIn(AllEntries, other, 1, &kinds))
	if err != nil || c.Rejected == 0 || c.Rejected > 2 || bytes.Count(kinds, []byte{askValues}) > 1 {
		t.Errorf("%d entries were rejected, %v; the questions were %v", c.Rejected, err, kinds)
	}
}

func TestFetchEndsWithTheFirstValueThatDoesNotFit(t *testing.T) {
	t.Parallel()
	s, other := New(Config{Writer: "a", Limit: 100, TombstoneTTL: ttl}), newStore("b")
	for i := range 5 {
		put(t, other, start, fmt.Sprint(i), largeValue)
	}

	// One answer has all announcements, but only one value.
	c, err := s.Compare(start, AllEntries, askIn(AllEntries, other, 1000, new([]byte)))
	if err != nil || c.Rejected != 1 {
		t.Errorf("%d entries were rejected, %v", c.Rejected, err)
	}
}

func TestInvalidQuestionsAreRejected(t *testing.T) {
	t.Parallel()
	s := newStore("a")
	digest := func(p Presence) []byte {
		asking := newStore("b")
		asking.SetPresence(p)
		return asking.digestQuestion(start, AllEntries)
	}
	entries := func(rest ...byte) []byte { return append(appendTime([]byte{askEntries}, start), rest...) }
	for name, question := range map[string][]byte{
		"empty":                   nil,
		"unknown kind":            {99},
		"cut digest":              digest(Presence{})[:12],
		"cut presence":            digest(Presence{})[:18],
		"expired beyond versions": digest(Presence{Expired: maxVersion + 1}),
		"forgot beyond versions":  digest(Presence{Forgot: maxVersion + 1}),
		"too few buckets":         append([]byte{askBuckets}, make([]byte, 4*Buckets-4)...),
		"too many buckets":        append([]byte{askBuckets}, make([]byte, 4*Buckets+4)...),
		"cut hashes":              entries(7, 1, 0, 0, 0),
		"a bucket twice":          entries(7, 0, 7, 0),
		"a count that overflows":  binary.AppendUvarint(entries(7), 1<<61),
		"cut key":                 {askValues, 0, 0, 0, 0, 0, 0, 0, 0, 5, 'k'},
	} {
		if _, _, err := s.Answer(start, AllEntries, question, MaxAnswer); !errors.Is(err, ErrDamaged) {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

// A comparison that fails must not count as complete, and must store nothing that was not written.
func TestInvalidAnswersFailTheComparison(t *testing.T) {
	t.Parallel()
	other := newStore("b")
	e := put(t, other, start, "k", largeValue)
	tail, renamed, changed := *e, *e, *e
	tail.omitted = uint32(len(e.Value) - 1)
	renamed.Key = "other"
	changed.Value = []byte("changed")
	bound := e.appendBound(nil, ID{})

	// withEntry is an answer to askEntries for one bucket.
	withEntry := func(encoded []byte) []byte { return appendBytes([]byte{1, 0}, encoded) }
	value := appendBytes(nil, e.Append(nil))
	for name, tt := range map[string]struct {
		to     byte
		answer []byte
	}{
		"no digest":       {askDigest, nil},
		"cut digest":      {askDigest, []byte{1, 0, 0}},
		"too few buckets": {askBuckets, make([]byte, Buckets/8-1)},
		"no bucket done":  {askEntries, []byte{0, 0}},
		"too many done":   {askEntries, []byte{2, 0}},
		"done overflows":  {askEntries, append(binary.AppendUvarint(nil, 1<<63), 0)},
		"cut entry":       {askEntries, []byte{1, 0, 9, 0}},
		"invalid entry":   {askEntries, withEntry([]byte{0})},
		"a tail":          {askEntries, withEntry(tail.appendTail(nil))},
		"a bound entry":   {askEntries, withEntry(bound)},
		"no value":        {askValues, nil},
		"cut value":       {askValues, value[:100]},
		"invalid value":   {askValues, []byte{1, 0}},
		"an announcement": {askValues, appendBytes(nil, e.appendAnnouncement(nil))},
		"another key":     {askValues, appendBytes(nil, renamed.Append(nil))},
		"another value":   {askValues, appendBytes(nil, changed.Append(nil))},
		"too many values": {askValues, slices.Concat(value, value)},
	} {
		s, answered := newStore("a"), false
		_, err := s.Compare(start, AllEntries, func(question []byte) ([]byte, error) {
			if question[0] == tt.to && !answered {
				answered = true
				return tt.answer, nil
			}
			return ask(start, other)(question)
		})
		if !errors.Is(err, ErrDamaged) || storedKeys(s) != "" || !s.Presence().Synced.IsZero() {
			t.Errorf("%s: got %v, the keys %q and %+v", name, err, storedKeys(s), s.Presence())
		}
	}
}

func TestLostConnectionFailsTheComparison(t *testing.T) {
	t.Parallel()
	lost := errors.New("connection lost")
	other := newStore("b")
	put(t, other, start, "k", largeValue)
	putReserved(t, other, start, "_k", largeValue)

	// The questions are for the digest, the buckets, the entries, and each of the values.
	for failing := 1; failing <= 5; failing++ {
		s, asked := newStore("a"), 0
		_, err := s.Compare(start, AllEntries, func(question []byte) ([]byte, error) {
			asked++
			if asked == failing {
				return nil, lost
			}
			return ask(start, other)(question)
		})
		if !errors.Is(err, lost) || !s.Presence().Synced.IsZero() {
			t.Errorf("question %d: got %v and %+v", failing, err, s.Presence())
		}
	}
}

func TestFetchSkipsWhatIsKnownOrGone(t *testing.T) {
	t.Parallel()
	s, other := newStore("a"), newStore("b")
	var announced []*Entry
	for _, key := range []string{"known", "outdated", "changed", "gone", "newer", "new"} {
		announced = append(announced, put(t, other, start, key, "announced"))
	}
	s.Load(announced[0], valueAt(start.Add(day), "outdated", ""), valueAt(start.Add(-day), "newer", ""))
	put(t, other, start, "changed", "since")
	other.remove(other.Get("gone"))

	var fetched []*Entry
	err := s.Fetch(announced, ask(start, other), func(entries []*Entry) bool {
		fetched = append(fetched, entries...)
		return true
	})
	if err != nil || keysOf(fetched) != "newer new" {
		t.Errorf("got %q, %v", keysOf(fetched), err)
	}
}

// A bound message has other data in place of its writer, so only its hash shows that it is known.
func TestStoreHasTheEntryOfABoundMessage(t *testing.T) {
	t.Parallel()
	s := newStore("!") // sorts before the tag
	announced, _ := received(t, put(t, s, start, "k", "v").AppendBound(nil, ID{Name: "id"}, "b", 1000))
	if !s.Has(announced) {
		t.Error("the store would fetch its own entry")
	}
}

// Agents of the last release know these numbers.
func TestNumbersOfQuestionsAndPhases(t *testing.T) {
	t.Parallel()
	questions := fmt.Sprint(askDigest, askBuckets, askEntries, askValues, askChanges)
	phases := fmt.Sprint(Starting, Settled, InConflict)
	if questions != "1 2 3 4 5" || phases != "0 1 2" {
		t.Errorf("got the questions %s and the phases %s", questions, phases)
	}
}

func TestAnswerLeavesOutWhatTheOtherAgentHas(t *testing.T) {
	t.Parallel()
	s, other := newStore("a"), newStore("b")
	s.Merge(start, put(t, other, start, "k", "known value"))
	put(t, other, start, keyInBucketOf("k"), "")

	_, err := s.Compare(start, AllEntries, func(question []byte) ([]byte, error) {
		answer, err := ask(start, other)(question)
		if bytes.Contains(answer, []byte("known value")) {
			t.Errorf("got the answer %q", answer)
		}
		return answer, err
	})
	if err != nil || s.Digest() != other.Digest() {
		t.Errorf("the stores differ: %v", err)
	}
}

// Only an entry that Merge rejects may be passed to it without its value.
func TestLargeValueWithTheLastAcceptedVersionIsFetched(t *testing.T) {
	t.Parallel()
	s, other := newStore("a"), newStore("b")
	other.Load(valueAt(start.Add(maxAhead), "k", largeValue))

	compare(t, start, s, other)
	if content(s) != content(other) {
		t.Errorf("got %.20q", content(s))
	}
}

// The scope was checked for the announced key, so the value must not be that of another key.
func TestFetchRejectsAnotherKeyWithTheAnnouncedHash(t *testing.T) {
	t.Parallel()
	private := valueAt(start, "k", "").seal()
	announced := *private
	announced.Key = ServicePrefix + "b/web"

	answer := func([]byte) ([]byte, error) { return appendBytes(nil, private.Append(nil)), nil }
	err := newStore("a").Fetch([]*Entry{&announced}, answer, func([]*Entry) bool { return true })
	if !errors.Is(err, ErrDamaged) {
		t.Errorf("got %v, want %v", err, ErrDamaged)
	}
}
