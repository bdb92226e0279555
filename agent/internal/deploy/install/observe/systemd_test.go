package observe

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestEachUnitCounts(t *testing.T) {
	t.Parallel()
	for _, stopped := range []string{"jobs", "web"} {
		c := Comparison{Expected: Expected{Ended: at(0)}.WithUnits([]string{"jobs", "web"})}
		source := Open(c.Expected, func(_ context.Context, args ...string) (string, error) {
			if slices.Contains(args, stopped) {
				return "ActiveState=failed\nResult=exit-code", nil
			}
			return "ActiveState=active\nResult=success", nil
		})
		facts, err := source.Read(t.Context())
		if err != nil {
			t.Fatal(err)
		}

		// The unit that runs may be a worker, so the promotion must wait for it.
		o, settling := c.Compare(facts, at(10))
		if len(o.Differences) != 1 || o.Differences[0].Text != "the unit "+stopped+" is stopped" || !settling {
			t.Errorf("without %s: got %+v, settling %v", stopped, o, settling)
		}
	}
}

func TestUnitSource(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		runs, properties := 0, "Id=gossip-test.service\nActiveState=active\nResult=success\nExecMainStartTimestamp=Tue 2023-11-14 22:13:50 UTC"
		c := Comparison{Expected: Expected{Unit: "gossip-test", Began: at(0)}}
		s := Open(c.Expected, func(_ context.Context, args ...string) (string, error) {
			if runs++; !slices.Contains(args, "UNIT=gossip-test.service") {
				return properties, nil
			}
			const failure = `{"MESSAGE_ID":"d9b373ed55a64feb8242e02dbe79a49c","__REALTIME_TIMESTAMP":"%d"}` + "\n"
			return fmt.Sprintf(failure+failure, at(30).UnixMicro(), at(15).UnixMicro()), nil
		})
		expect := func(now int, want string, wantRuns int) {
			t.Helper()
			f, err := s.Read(t.Context())
			if got := verdict(c.Compare(f, at(now))); err != nil || got != want || runs != wantRuns {
				t.Errorf("at %d: %q, %v, after %d programs", now, got, err, runs)
			}
		}
		expect(31, "crashing 1", 2)
		expect(32, "crashing 2", 3)
		expect(90, "", 3)
		properties = "LoadState=not-found\nActiveState=inactive"
		time.Sleep(refresh)
		expect(120, "missing 0", 4)
	})
}
