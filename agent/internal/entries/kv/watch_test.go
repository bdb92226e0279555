package kv

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestWatch(t *testing.T) {
	t.Parallel()
	s := newStore("a")
	put(t, s, start, "app/x", "1")
	w := s.Watch("app/")
	next := func() string {
		changes, all, err := w.Next(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		texts := make([]string, 0, len(changes))
		for _, e := range changes {
			texts = append(texts, fmt.Sprintf("%s=%s", e.Key, e.Value))
		}
		return fmt.Sprint(all, texts)
	}
	if got, want := next(), "true [app/x=1]"; got != want {
		t.Errorf("first: got %s, want %s", got, want)
	}
	go func() { _, _ = s.Write(start, Write{Key: "app/y", Value: []byte("2")}) }()
	if got, want := next(), "false [app/y=2]"; got != want {
		t.Errorf("while waiting: got %s, want %s", got, want)
	}
	put(t, s, start, "other", "1")
	put(t, s, start, "app/y", "3")
	put(t, s, start, "app/y", "4")
	remove(t, s, start, "app/x")
	if got, want := next(), "false [app/y=4 app/x=]"; got != want {
		t.Errorf("several changes: got %s, want %s", got, want)
	}
	for i := range logSize + 1 {
		put(t, s, start, "other", fmt.Sprint(i))
	}
	if got, want := next(), "true [app/x= app/y=4]"; got != want {
		t.Errorf("too slow: got %s, want %s", got, want)
	}
}

// following returns a watcher that has read all present entries.
func following(s *Store, prefix string) *Watcher {
	w := s.Watch(prefix)
	w.Poll()
	return w
}

func wantChanges(t *testing.T, w *Watcher, want string) {
	t.Helper()
	if changes, all := w.Poll(); keysOf(changes) != want || all {
		t.Errorf("got the changes %q, all: %t; want %q", keysOf(changes), all, want)
	}
}

// waitFor starts Wait in virtual time. The channel gets its result.
func waitFor(ctx context.Context, w *Watcher) chan error {
	done := make(chan error, 1)
	go func() { done <- w.Wait(ctx) }()
	synctest.Wait()
	return done
}

func TestFirstReadOfAnEmptyPrefixDoesNotWait(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newStore("a").Watch("app/")
		if err := w.Wait(t.Context()); err != nil {
			t.Fatal(err)
		}
		if changes, all, err := w.Next(t.Context()); len(changes) > 0 || !all || err != nil {
			t.Errorf("got %v, all: %t, %v", changes, all, err)
		}

		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if _, _, err := w.Next(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("the second read: got %v", err)
		}
	})
}

func TestChangesComeInPortions(t *testing.T) {
	t.Parallel()
	s := newStore("a")
	w := following(s, "")
	w.MaxBytes = 2 * Size("a", nil)
	for _, key := range []string{"a", "b", "c", strings.Repeat("d", 200), "e"} {
		put(t, s, start, key, "")
	}

	for _, want := range []string{"a b", "c", strings.Repeat("d", 200), "e", ""} {
		wantChanges(t, w, want)
	}
}

func TestWatcherSkipsSelectedKeys(t *testing.T) {
	t.Parallel()
	s := newStore("a")
	w := following(s, "")
	w.Skip = Internal
	putReserved(t, s, start, "_token/a", "")
	put(t, s, start, "k", "")
	wantChanges(t, w, "k")
}

func TestWatcherGetsADeletionWhoseTombstoneIsForgotten(t *testing.T) {
	t.Parallel()
	s := newStore("a")
	w := following(s, "")
	put(t, s, start, "k", "")
	remove(t, s, start, "k")
	needRoom(s, start.Add(2*ttl))
	wantChanges(t, w, "-k")
}

func TestWatcherContinuesAtAPosition(t *testing.T) {
	t.Parallel()
	s := newStore("a")
	put(t, s, start, "read", "")
	position := following(s, "").Position()
	put(t, s, start, "unread", "")

	w := s.Watch("")
	w.Continue(position)
	wantChanges(t, w, "unread")
}

func TestWatcherMayBeBehindByTheWholeLog(t *testing.T) {
	t.Parallel()
	s := newStore("a")
	put(t, s, start, "app/read", "")
	w := following(s, "app/")

	put(t, s, start, "app/first", "")
	for range logSize - 2 {
		put(t, s, start, "other", "")
	}
	put(t, s, start, "app/last", "")
	wantChanges(t, w, "app/first app/last")
}

func TestChangeWakesOnlyTheWatchersOfItsPrefixes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newStore("a")
		cases := []struct {
			prefix string
			woken  bool
		}{{"", true}, {"app/", true}, {"app/", true}, {"app/x", true}, {"app/y", false}, {"app/x/y", false}}
		var waits []chan error
		for _, tt := range cases {
			waits = append(waits, waitFor(t.Context(), following(s, tt.prefix)))
		}

		put(t, s, start, "app/x", "1")
		put(t, s, start, "app/x", "2")
		synctest.Wait()
		for i, tt := range cases {
			if woken := len(waits[i]) == 1; woken != tt.woken {
				t.Errorf("%q: woken: %t", tt.prefix, woken)
			}
		}

		s.Replace(newStore("b"), ID{})
		synctest.Wait()
		for i, tt := range cases {
			if len(waits[i]) != 1 {
				t.Errorf("%q: still waits after the store was replaced", tt.prefix)
			}
		}
	})
}

func TestWaitReturnsAtOnceForAnUnreadChange(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newStore("a")
		app, db := following(s, "app/"), following(s, "db/")
		put(t, s, start, "app/x", "")

		if len(waitFor(t.Context(), app)) != 1 || len(waitFor(t.Context(), db)) != 0 {
			t.Error("want only the watcher of the changed prefix to return")
		}
		wantChanges(t, app, "app/x")
	})
}

// Neither a watcher that is woken nor one that gives up has to read all entries again.
func TestOtherPrefixesDoNotLetAWaitingWatcherFallBehind(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newStore("a")
		patient, impatient := following(s, "app/"), following(s, "app/")
		ctx, cancel := context.WithCancel(t.Context())
		woken, gaveUp := waitFor(t.Context(), patient), waitFor(ctx, impatient)
		for range logSize + 1 {
			put(t, s, start, "other", "")
		}

		cancel()
		if err := <-gaveUp; !errors.Is(err, context.Canceled) {
			t.Errorf("got %v, want %v", err, context.Canceled)
		}
		put(t, s, start, "app/x", "")
		if err := <-woken; err != nil {
			t.Error(err)
		}
		wantChanges(t, patient, "app/x")
		wantChanges(t, impatient, "app/x")
	})
}

// lateChange is a context that has ended. It makes a change just before Wait notices that.
type lateChange struct {
	context.Context
	change func()
}

func (c lateChange) Done() <-chan struct{} {
	c.change()
	return c.Context.Done()
}

// If both happen at once, Wait picks one of them at random.
func TestChangeAtTheEndOfAWaitIsNotLost(t *testing.T) {
	t.Parallel()
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	s := newStore("a")
	w := following(s, "")
	for range 64 {
		_ = w.Wait(lateChange{ended, func() { put(t, s, start, "k", "") }})
		wantChanges(t, w, "k")
	}
}

// Clients choose the prefixes, so each one that stayed would be a leak.
func TestWatcherThatGivesUpLeavesNothingBehind(t *testing.T) {
	t.Parallel()
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	s := newStore("a")
	if err := following(s, "app/").Wait(ended); err == nil || len(s.changes.waiters) > 0 {
		t.Errorf("got %v and the waiters %v", err, s.changes.waiters)
	}
}
