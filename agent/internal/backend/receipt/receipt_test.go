package receipt_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/backend/receipt"
	"github.com/gossip/gossip/agent/internal/event"
	"github.com/gossip/gossip/agent/internal/event/handler"
	"github.com/gossip/gossip/agent/internal/wire/lamport"
)

var _ handler.Watch = (*receipt.Store)(nil)

func user(ltime lamport.Time, name, payload string, coalesce bool) *event.User {
	return &event.User{LTime: ltime, Name: name, Payload: []byte(payload), Coalesce: coalesce}
}

// words formats a receipt as one line.
func words(r api.EventReceipt) string {
	out := r.Status
	for _, run := range r.Handlers {
		out += fmt.Sprintf(" %s=%s", run.Command, run.State)
		if run.Exit != 0 {
			out += fmt.Sprintf("/%d", run.Exit)
		}
	}
	if r.More > 0 {
		out += fmt.Sprintf(" +%d", r.More)
	}
	return out
}

type exitError int

func (e exitError) Error() string { return fmt.Sprintf("exit status %d", int(e)) }
func (e exitError) ExitCode() int { return int(e) }

func TestLifeOfAnEvent(t *testing.T) {
	t.Parallel()
	tr := receipt.NewStore(0)
	e := user(1, "deploy", "v1", false)
	check := func(want string, final bool) {
		t.Helper()
		r := tr.Find(receipt.IDOf(user(1, "deploy", "v1", true)))
		if words(r) != want || receipt.Final(r) != final {
			t.Errorf("got %q final %v, want %q final %v", words(r), receipt.Final(r), want, final)
		}
	}
	check("missing", false)
	tr.Heard(e)
	tr.Heard(e) // a repetition changes nothing
	check("waiting", false)
	tr.Handed(e, []string{"a", "b", "a", "c"})
	check("running a=queued b=queued a=queued c=queued", false)
	tr.Started(e, "a")
	tr.Ended(e, "a", time.Second, nil, "")
	tr.Started(e, "b")
	tr.Ended(e, "b", time.Second, fmt.Errorf("wrapped: %w", exitError(3)), "")
	tr.Started(e, "a")
	check("failed a=ok b=failed/3 a=running c=queued", false)
	tr.Ended(e, "a", time.Second, errors.New("no such shell"), "")
	tr.Dropped(e, "c")
	check("failed a=ok b=failed/3 a=failed c=dropped", true)
	tr.Handed(e, []string{"x"}) // added by a reload
	check("failed a=ok b=failed/3 a=failed c=dropped x=queued", false)

	// Other events with the same time, and other kinds of events, change nothing.
	tr.Handed(&event.Member{}, []string{"a"})
	tr.Started(&event.Query{}, "a")
	if r := tr.Find(receipt.IDOf(user(1, "deploy", "v2", false))); r.Status != api.ReceiptMissing {
		t.Errorf("another payload: %q", words(r))
	}
	if receipt.IDOf(user(1, "ab", "c", false)) == receipt.IDOf(user(1, "a", "bc", false)) {
		t.Error("name and payload run into each other")
	}
}

func TestEventsThatNeverReachAHandler(t *testing.T) {
	t.Parallel()
	tr := receipt.NewStore(0)
	events := []*event.User{
		user(1, "a", "", false), user(2, "c", "1", true), user(3, "a", "", false), user(4, "c", "2", true),
		user(4, "c", "3", true), user(5, "d", "", true), user(6, "a", "", false), user(7, "c", "4", true),
	}
	for _, e := range events {
		tr.Heard(e)
	}
	tr.Handed(events[2], nil) // the first was overwritten before
	tr.Handed(events[4], nil) // two with the same time: both are the newest
	tr.Handed(events[3], nil)
	tr.Gone(events[6])
	want := []string{"lost", "no-handler", "no-handler", "no-handler", "no-handler", "waiting", "lost", "waiting"}
	for i, e := range events {
		if got := words(tr.Find(receipt.IDOf(e))); got != want[i] {
			t.Errorf("event %d: got %s, want %s", i, got, want[i])
		}
	}
	for _, i := range []int{0, 1, 2} {
		if r := tr.Find(receipt.IDOf(events[i])); !receipt.Final(r) {
			t.Errorf("%s is not final", words(r))
		}
	}
}

// An event that never reaches the handlers is a success only if they have succeeded for its payload.
func TestReplacedEvent(t *testing.T) {
	t.Parallel()
	type step func(*receipt.Store)
	first := user(1, "deploy", "v1", true)
	other := user(2, "deploy", "v2", true)
	repeat := user(3, "deploy", "v1", true)
	newest := user(4, "deploy", "v3", true)

	holds := func(e *event.User) step { return func(s *receipt.Store) { s.Heard(e) } }
	drops := func(e *event.User) step { return func(s *receipt.Store) { s.Heard(e); s.Superseded(e) } }
	queues := func(e *event.User, commands ...string) step {
		return func(s *receipt.Store) { s.Heard(e); s.Handed(e, commands) }
	}
	runs := func(e *event.User, err error) step {
		return func(s *receipt.Store) {
			queues(e, "a")(s)
			s.Started(e, "a")
			s.Ended(e, "a", time.Second, err, "")
		}
	}

	for name, tt := range map[string]struct {
		steps   []step
		want    string
		success bool
	}{
		"late":                 {[]step{runs(other, nil), drops(first)}, "skipped", false},
		"late, and still held": {[]step{runs(other, nil), holds(first)}, "skipped", false},
		"late after a repeat":  {[]step{runs(repeat, nil), runs(newest, nil), drops(first)}, "superseded a=ok", true},
		"late without handler": {[]step{queues(other), drops(first)}, "no-handler", true},
		"merged":               {[]step{holds(first), runs(repeat, nil)}, "superseded a=ok", true},
		"the repeat is held":   {[]step{holds(first), holds(repeat), runs(other, nil)}, "waiting", false},
		"the repeat is queued": {[]step{holds(first), queues(repeat, "a")}, "running a=queued", false},
		"the repeat fails":     {[]step{holds(first), runs(repeat, errors.New("no"))}, "failed a=failed", false},
		"the repeat is late":   {[]step{runs(newest, nil), holds(first), drops(repeat)}, "skipped", false},
	} {
		store := receipt.NewStore(0)
		for _, step := range tt.steps {
			step(store)
		}
		message, errEncode := receipt.Encode(store.Find(receipt.IDOf(first)), 1000)
		r, errDecode := receipt.Decode(message)
		if err := errors.Join(errEncode, errDecode); err != nil || words(r) != tt.want || r.Acceptable() != tt.success {
			t.Errorf("%s: got %q, %v; want %q", name, words(r), err, tt.want)
		}
	}
}

func TestStoreIsBounded(t *testing.T) {
	t.Parallel()
	tr := receipt.NewStore(10)
	for i := range 1000 {
		e := user(lamport.Time(i), "n", fmt.Sprint(i), i%3 == 0)
		tr.Heard(e)
		if i%7 == 0 {
			tr.Handed(e, nil)
		}
		if i%11 == 0 {
			tr.Gone(e)
		}
	}
	for i := range 1000 {
		found := tr.Find(receipt.IDOf(user(lamport.Time(i), "n", fmt.Sprint(i), false))).Status != api.ReceiptMissing
		if found != (i >= 990) {
			t.Errorf("event %d: found %v", i, found)
		}
	}
}

func TestMessages(t *testing.T) {
	t.Parallel()
	id := receipt.IDOf(user(1<<40, "x", "y", false))
	if got, err := receipt.DecodeID(id.Encode()); err != nil || got != id {
		t.Errorf("got %v, %v", got, err)
	}
	if _, err := receipt.DecodeID([]byte("short")); err == nil {
		t.Error("a short ID was taken")
	}
	r := api.EventReceipt{Status: api.ReceiptFailed}
	for i := range 30 {
		r.Handlers = append(r.Handlers, api.HandlerRun{Command: strings.Repeat("ä", 100), State: api.HandlerOK, Took: api.Duration(i)})
	}
	r.Handlers = append(r.Handlers, api.HandlerRun{Command: "bad", State: api.HandlerFailed, Exit: 7, Error: "exit status 7", Took: api.Duration(1500 * time.Millisecond)})
	b, err := receipt.Encode(r, 1000)
	if err != nil || len(b) > 1000 {
		t.Fatalf("%d bytes, %v", len(b), err)
	}
	var got api.EventReceipt
	err = json.Unmarshal(b, &got)
	if err != nil || len(got.Handlers)+got.More != 31 || got.Handlers[0] != r.Handlers[30] || got.Status != r.Status {
		t.Errorf("got %+v, %v", got, err)
	}
	if len(r.Handlers) != 31 || len(r.Handlers[0].Command) != 200 {
		t.Error("encoding changed the receipt")
	}
}

// After a partition, the newer event can have the lower Lamport time.
func TestReceiptsFollowTheOrderOfEvents(t *testing.T) {
	t.Parallel()
	older, newer := user(6, "deploy", "v2", true), user(5, "deploy", "v3", true)
	older.Stamp.Millis = 1000
	newer.Stamp.Millis = 60000

	for want, events := range map[string][2]*event.User{"waiting": {older, newer}, "skipped": {newer, older}} {
		queued, held := events[0], events[1]
		store := receipt.NewStore(0)
		store.Heard(queued)
		store.Handed(queued, []string{"a"})
		store.Heard(held)
		if got := words(store.Find(receipt.IDOf(held))); got != want {
			t.Errorf("%s behind %s: got %q, want %q", held.Payload, queued.Payload, got, want)
		}
	}
}
