package registry

import (
	"context"
	"net"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestHostNames(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		steps := []struct {
			after       time.Duration
			found, want string
			err         error
		}{
			{0, "10.0.0.2 ::ffff:10.0.0.1 10.0.0.2", "10.0.0.1 10.0.0.2", nil},
			{resolveInterval, "10.0.0.3", "10.0.0.3", nil},
			{resolveInterval, "", "10.0.0.3", &net.DNSError{IsTimeout: true}},
			{resolveRetry, "", "", &net.DNSError{IsNotFound: true}},
		}
		s, began := web("w"), time.Now()
		s.Address = "db.invalid"
		r := newTimedRig(t, Config{Resolve: func(context.Context, string) (found []netip.Addr, _ error) {
			left, step := time.Since(began), steps[0]
			for _, next := range steps {
				if left -= next.after; left >= 0 {
					step = next
				}
			}
			for text := range strings.FieldsSeq(step.found) {
				found = append(found, netip.MustParseAddr(text))
			}
			return found, step.err
		}}, s)
		for i, step := range steps {
			if got := strings.Join(r.after(step.after).Resolved, " "); got != step.want {
				t.Errorf("step %d: got %q, want %q", i, got, step.want)
			}
		}
	})
}

func TestNewHostNameIsResolvedAlone(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var lookups atomic.Int64
		r := newTimedRig(t, Config{Resolve: func(context.Context, string) ([]netip.Addr, error) {
			lookups.Add(1)
			return []netip.Addr{netip.MustParseAddr("10.0.0.1")}, nil
		}}, web("file"))
		for _, id := range []string{"a", "b", "c"} {
			s := web(id)
			s.Address = id + ".invalid"
			if err := r.Register(s, false); err != nil {
				t.Fatal(err)
			}
			r.after(time.Second)
		}
		if lookups.Load() != 3 || len(r.after(0).Resolved) != 1 {
			t.Errorf("%d lookups for 3 names, and %+v", lookups.Load(), r.after(0))
		}

		if err := r.Deregister("c"); err != nil {
			t.Fatal(err)
		}
		if r.after(resolveInterval); lookups.Load() != 5 {
			t.Errorf("%d lookups after the 2 remaining names were due, want 5", lookups.Load())
		}
	})
}
