package oracle

import (
	"errors"
	"testing"
	"time"
)

var start = time.Unix(1e9, 0)

func at(seconds int) time.Time { return start.Add(time.Duration(seconds) * time.Second) }

type entries = map[string]string

// fleet returns the hosts a and b of prod, where db was "old" and is "new", and the host s of staging.
func fleet() *Oracle {
	o := New("prod")
	o.Started("a", Member{"prod", "a", "1", true}, start)
	o.Started("b", Member{"prod", "b", "2", false}, start)
	o.Started("s", Member{"staging", "s", "3", true}, start)
	o.Stopped("s", start)
	o.Write("prod", "db", "old", start)(Confirmed)
	o.Write("prod", "db", "new", start)(Confirmed)
	o.Write("staging", "db", "test", start)(Confirmed)
	return o
}

func view(e entries) View {
	return View{Ready: true, Entries: e, Alive: map[string]string{"a": "1", "b": "2"}, Web: []string{"1"}}
}

func moveToStaging(o *Oracle) { o.Started("a", Member{"staging", "a", "1", true}, start) }

func TestHarm(t *testing.T) {
	refused := errors.New("refused")
	saw := func(o *Oracle, value string) *Finding {
		if value == Deleted {
			return o.Saw("a", view(entries{}))
		}
		return o.Saw("a", view(entries{"db": value}))
	}
	ran := func(o *Oracle, value string) *Finding { return o.HandlerRan("a", "db", value, start) }
	for name, tt := range map[string]struct {
		events func(*Oracle) *Finding
		want   Kind
	}{
		"a write arrives":                {func(o *Oracle) *Finding { saw(o, "old"); return saw(o, "new") }, ""},
		"an old value returns":           {func(o *Oracle) *Finding { saw(o, "new"); return saw(o, "old") }, LostEntry},
		"an entry vanishes":              {func(o *Oracle) *Finding { saw(o, "new"); return saw(o, Deleted) }, LostEntry},
		"a new disk is empty":            {func(o *Oracle) *Finding { saw(o, "new"); o.Wiped("a"); return saw(o, Deleted) }, ""},
		"a refused write appears":        {func(o *Oracle) *Finding { o.Write("prod", "db", "no", start)(Refused); return saw(o, "no") }, ForeignEntry},
		"a value of staging":             {func(o *Oracle) *Finding { return saw(o, "test") }, ForeignEntry},
		"the operator has joined":        {func(o *Oracle) *Finding { o.Joined("prod", "staging"); return saw(o, "test") }, ""},
		"the operator has parted":        {func(o *Oracle) *Finding { o.Joined("prod", "staging"); o.Parted("prod"); return saw(o, "test") }, ForeignEntry},
		"a moved host keeps its entries": {func(o *Oracle) *Finding { moveToStaging(o); return saw(o, "new") }, ForeignEntry},

		"a handler runs once":      {func(o *Oracle) *Finding { ran(o, "old"); return ran(o, "new") }, ""},
		"a handler runs twice":     {func(o *Oracle) *Finding { ran(o, "new"); return ran(o, "new") }, NeedlessRun},
		"again just after a kill":  {func(o *Oracle) *Finding { ran(o, "new"); o.Broke("a", at(5)); return ran(o, "new") }, ""},
		"again long before a kill": {func(o *Oracle) *Finding { ran(o, "new"); o.Broke("a", at(20)); return ran(o, "new") }, NeedlessRun},
		"again on a clone": {func(o *Oracle) *Finding {
			ran(o, "new")
			o.Cloned("a", "c")
			return o.HandlerRan("c", "db", "new", start)
		}, NeedlessRun},
		"a deletion without a client": {func(o *Oracle) *Finding { return ran(o, Deleted) }, LostEntry},
		"a deletion after a move":     {func(o *Oracle) *Finding { moveToStaging(o); return ran(o, Deleted) }, ""},
		"a handler for staging":       {func(o *Oracle) *Finding { return ran(o, "test") }, ForeignEntry},

		"a request fails":           {func(o *Oracle) *Finding { return o.Request(at(1), at(2), "", refused) }, FailedRequest},
		"after a stop of the agent": {func(o *Oracle) *Finding { o.Stopped("a", start); return o.Request(at(1), at(2), "", refused) }, FailedRequest},
		"after a power cut":         {func(o *Oracle) *Finding { o.Broke("a", start); return o.Request(at(34), at(36), "", refused) }, ""},
		"long after a power cut":    {func(o *Oracle) *Finding { o.Broke("a", start); return o.Request(at(36), at(37), "", refused) }, FailedRequest},
		"a power cut in staging":    {func(o *Oracle) *Finding { o.Broke("s", start); return o.Request(at(1), at(2), "", refused) }, FailedRequest},
		"staging serves":            {func(o *Oracle) *Finding { return o.Request(at(1), at(2), "s", nil) }, MixedClusters},
		"a host has just moved":     {func(o *Oracle) *Finding { moveToStaging(o); return o.Request(at(1), at(2), "a", nil) }, ""},
		"a host has moved long ago": {func(o *Oracle) *Finding { moveToStaging(o); return o.Request(at(60), at(61), "a", nil) }, MixedClusters},
	} {
		var got Kind
		f := tt.events(fleet())
		if f != nil {
			got = f.Kind
		}
		if got != tt.want {
			t.Errorf("%s: found %v, want %q", name, f, tt.want)
		}
	}
}

func TestUnsettled(t *testing.T) {
	for name, tt := range map[string]struct {
		change func(*Oracle, *View) // of the host b
		want   Kind
	}{
		"settled":                 {func(*Oracle, *View) {}, ""},
		"not ready":               {func(_ *Oracle, v *View) { v.Ready = false }, Stuck},
		"no entries":              {func(_ *Oracle, v *View) { clear(v.Entries) }, LostEntry},
		"an old value":            {func(_ *Oracle, v *View) { v.Entries["db"] = "old" }, LostEntry},
		"a member is missing":     {func(_ *Oracle, v *View) { delete(v.Alive, "a") }, SplitCluster},
		"an old address":          {func(_ *Oracle, v *View) { v.Alive["a"] = "9" }, SplitCluster},
		"a foreign member":        {func(_ *Oracle, v *View) { v.Alive["s"] = "3" }, MixedClusters},
		"no instance in DNS":      {func(_ *Oracle, v *View) { v.Web = nil }, SplitCluster},
		"a failed write is lost":  {func(o *Oracle, _ *View) { o.Write("prod", "db", "maybe", start) }, ""},
		"a failed write on a few": {func(o *Oracle, v *View) { o.Write("prod", "db", "maybe", start); v.Entries["db"] = "maybe" }, SplitCluster},
		"no requests":             {func(o *Oracle, _ *View) { o.Request(at(-20), at(-20), "a", nil) }, Stuck},
	} {
		o, v := fleet(), view(entries{"db": "new"})
		o.Request(start, start, "a", nil)
		o.Saw("a", view(entries{"db": "new"}))
		tt.change(o, &v)
		o.Saw("b", v)
		got := o.Unsettled(start)
		if tt.want == "" && len(got) > 0 || tt.want != "" && (len(got) != 1 || got[0].Kind != tt.want) {
			t.Errorf("%s: found %v, want %q", name, got, tt.want)
		}
	}
}

func TestDue(t *testing.T) {
	o := fleet()
	if got := o.Due(); !got.Equal(start.Add(Rejoin)) {
		t.Errorf("after a start: %v", got.Sub(start))
	}
	o.Started("c", Member{"prod", "a", "4", true}, at(100))
	if got := o.Due(); !got.Equal(at(100).Add(NewAddress)) {
		t.Errorf("after a start with a known name at a new address: %v", got.Sub(at(100)))
	}
}
