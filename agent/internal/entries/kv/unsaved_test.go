package kv

import (
	"fmt"
	"maps"
	"strings"
	"testing"
)

// tracked returns a store that collects its unsaved changes, as one with a file does.
func tracked(limit int) *Store {
	s := New(Config{Writer: "a", Limit: limit, TombstoneTTL: ttl})
	s.TakeUnsaved()
	return s
}

// wantUnsaved takes the unsaved changes. want has the earlier values of each changed key.
func wantUnsaved(t *testing.T, s *Store, want map[string]string) Unsaved {
	t.Helper()
	u := s.TakeUnsaved()
	got := map[string]string{}
	for key, earlier := range u.Keys {
		got[key] = valuesOf(earlier)
	}
	if !maps.Equal(got, want) {
		t.Errorf("unsaved: got %q, want %q", got, want)
	}
	return u
}

func TestEachChangeIsSavedOnce(t *testing.T) {
	t.Parallel()
	s := tracked(1 << 20)
	for i := range 13 {
		put(t, s, start, "busy", fmt.Sprint(i))
	}
	put(t, s, start, "new", "")
	put(t, s, start, "deleted", "last")
	remove(t, s, start, "deleted")

	u := wantUnsaved(t, s, map[string]string{"busy": "2 3 4 5 6 7 8 9 10 11", "new": "", "deleted": "last"})
	if u.Position != 16 || u.Reset {
		t.Errorf("got the position %d, reset %t", u.Position, u.Reset)
	}
	wantUnsaved(t, s, nil)

	needRoom(s, start.Add(2*ttl))
	wantUnsaved(t, s, map[string]string{"deleted": ""})
}

func TestFailedSaveIsRepeatedWithLaterChanges(t *testing.T) {
	t.Parallel()
	for _, all := range []bool{false, true} {
		s := tracked(1 << 20)
		put(t, s, start, "saved", "")
		s.TakeUnsaved()
		put(t, s, start, "before", "")
		put(t, s, start, "k", "1")
		put(t, s, start, "k", "2")

		failed := s.TakeUnsaved()
		put(t, s, start, "k", "3")
		put(t, s, start, "meanwhile", "")
		s.ReturnUnsaved(failed, all)

		want := map[string]string{"before": "", "k": "1 2", "meanwhile": ""}
		if all {
			want["saved"] = ""
		}
		if wantUnsaved(t, s, want).Reset {
			t.Error("the history in the file would be deleted")
		}
	}
}

// The earlier values of the failed save are those of another store.
func TestStoreIsReplacedDuringAFailedSave(t *testing.T) {
	t.Parallel()
	s := tracked(1 << 20)
	put(t, s, start, "k", "1")
	put(t, s, start, "k", "2")

	failed := s.TakeUnsaved()
	s.Replace(newStore("b"), ID{})
	s.ReturnUnsaved(failed, false)

	if !wantUnsaved(t, s, map[string]string{"k": ""}).Reset {
		t.Error("the file would keep the history of the old store")
	}
}

// While the disk is full, the earlier values must not use up the memory.
func TestUnsavedValuesAreLimited(t *testing.T) {
	t.Parallel()
	value := strings.Repeat("v", 1000-Size("k", nil))
	s := tracked(2000)
	for range 10 {
		put(t, s, start, "k", value)
	}
	if got := len(s.unsaved.Keys["k"]); got != 4 {
		t.Errorf("%d values wait, want the first that exceed 1.5 times the limit", got)
	}

	s.Replace(newStore("b"), ID{})
	put(t, s, start, "k", "1")
	put(t, s, start, "k", "2")
	wantUnsaved(t, s, map[string]string{"k": "1"})
}

// The values that a busy key has dropped do not count against that limit.
func TestBusyKeyLeavesRoomForOtherUnsavedValues(t *testing.T) {
	t.Parallel()
	s := tracked(2000)
	for range 100 {
		put(t, s, start, "busy", "x")
	}
	put(t, s, start, "k", "precious")
	remove(t, s, start, "k")
	wantUnsaved(t, s, map[string]string{"busy": "x x x x x x x x x x", "k": "precious"})
}

// The file delays its saves for these changes, so no other change may count as one.
func TestWhichUnsavedChangesMayWait(t *testing.T) {
	t.Parallel()
	own := valueAt(start, ServicePrefix+"a/web", "")
	own.Writer = "a"
	ownCopy := valueAt(start, SitePrefix+"us/node/x/db", "")
	ownCopy.Writer = "a"
	for name, tt := range map[string]struct {
		change        *Entry
		onlyInstances bool
		urgency       Urgency
	}{
		"an instance of another member": {valueAt(start, ServicePrefix+"b/db", ""), true, UrgencyLow},
		"its removal":                   {tombstoneAt(start, ServicePrefix+"b/db"), true, UrgencyLow},
		"a copy of another site":        {valueAt(start, SitePrefix+"us/node/x/db", ""), true, UrgencyLow},
		"a copy on its gateway":         {ownCopy, true, UrgencyNormal},
		"an own instance":               {own, true, UrgencyNormal},
		"its burial by another member":  {own.burial(), true, UrgencyNormal},
		"a token":                       {valueAt(start, TokenPrefix+"admin", ""), false, UrgencyNormal},
		"a record of a rollout":         {valueAt(start, RolloutPrefix+"id/plan", ""), false, UrgencyNormal},
		"a key of a later version":      {valueAt(start, "_later/k", ""), false, UrgencyNormal},
		"an external service":           {valueAt(start, ExternalPrefix+"db", ""), false, UrgencyHigh},
		"an entry of a user":            {valueAt(start, "k", ""), false, UrgencyHigh},
		"its deletion":                  {tombstoneAt(start, "k"), false, UrgencyHigh},
	} {
		s := tracked(1 << 20)
		s.Merge(start, valueAt(start, ServicePrefix+"b/before", ""), tt.change, valueAt(start, ServicePrefix+"b/after", ""))
		onlyInstances := s.OnlyInstancesUnsaved()
		urgency := s.TakeUnsaved().Urgency
		if onlyInstances != tt.onlyInstances || urgency != tt.urgency {
			t.Errorf("%s: only instances: %t, urgency %d", name, onlyInstances, urgency)
		}
		if urgency := s.UnsavedUrgency(); urgency != UrgencyNone {
			t.Errorf("%s: urgency %d after the save", name, urgency)
		}
	}

	s := tracked(1 << 20)
	s.Replace(newStore("b"), ID{})
	if s.OnlyInstancesUnsaved() || s.UnsavedUrgency() < UrgencyNormal {
		t.Error("the replacement of the store would wait")
	}
}

func TestFailedSaveKeepsTheHighestUrgency(t *testing.T) {
	t.Parallel()
	const instance, user = ServicePrefix + "b/", "k/"
	for _, tt := range []struct {
		saved, failed, meanwhile string // the prefixes of changed keys
		all                      bool
		want                     Urgency
	}{
		{user, instance, instance, false, UrgencyLow},
		{user, instance, instance, true, UrgencyHigh},
		{instance, user, instance, false, UrgencyHigh},
		{instance, instance, user, false, UrgencyHigh},
	} {
		s := tracked(1 << 20)
		s.Merge(start, valueAt(start, tt.saved+"saved", ""))
		s.TakeUnsaved()
		s.Merge(start, valueAt(start, tt.failed+"failed", ""))
		failed := s.TakeUnsaved()
		s.Merge(start, valueAt(start, tt.meanwhile+"meanwhile", ""))

		s.ReturnUnsaved(failed, tt.all)
		if got := s.UnsavedUrgency(); got != tt.want {
			t.Errorf("%+v: got %d", tt, got)
		}
	}
}
