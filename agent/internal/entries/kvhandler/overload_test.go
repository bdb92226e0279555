package kvhandler

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/gossip/gossip/agent/internal/event/handler"
	"github.com/gossip/gossip/agent/x/errno"
)

func TestScriptThatCannotStart(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := newHost()
		var short atomic.Bool
		run := func(ctx context.Context, _ string, env []string, input []byte) (string, error) {
			return handler.Script{Shell: func(string, []string, []byte) error {
				if short.Load() {
					return errno.Shortages[0]
				}
				_, err := h.run(ctx, "", env, input)
				return err
			}}.Run(ctx, ctx)
		}
		onTrial := func(string) bool { return true }
		r := Start(Config{Store: h.store, Run: run, OnTrial: onTrial, Log: hclog.NewNullLogger()}, []Spec{{Text: "x", Prefixes: []string{""}}})
		defer func() { _ = r.Stop(t.Context()) }()
		starve := func(value string) {
			short.Store(true)
			h.write(t, "a", value)
			time.Sleep(time.Minute)
			synctest.Wait()
		}

		starve("1")
		if got := r.Status("a")[0]; got.State != Running || !strings.Contains(got.Blocked, "lacks the resources") || r.Open()[0].Failed {
			t.Errorf("during the shortage: got %+v", got)
		}
		if got := r.Stuck(); len(got) != 1 {
			t.Errorf("got the reports %q, want one", got)
		}
		short.Store(false)
		expect(t, "after the shortage", h.scripts(2*time.Second), "a=1")

		starve("withdrawn")
		h.write(t, "a", "2")
		short.Store(false)
		expect(t, "replaced meanwhile", h.scripts(2*time.Second), "a=2")

		starve("overdue")
		r.Kill("a", h.store.Get("a").Version, errors.New("too late"))
		short.Store(false)
		expect(t, "killed meanwhile", h.scripts(time.Minute), "")
		expect(t, "its state", string(r.Status("a")[0].State), "failed")

		starve("until the stop")
	})
}

func TestBusyKeysStarveNoKey(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := newHost()
		h.fail["bad"], h.took = true, 2*time.Second
		h.write(t, "failing", "bad")
		r := h.start(t, "entry:=./apply")
		for i := range 60 {
			for _, key := range []string{"a", "b", "c"} {
				time.Sleep(time.Millisecond)
				h.write(t, key, fmt.Sprint(i))
			}
			time.Sleep(time.Second)
		}
		got := h.scripts(0)
		for _, key := range []string{"a", "b", "c", "failing"} {
			if strings.Count(got, key+"=") < 3 {
				t.Errorf("%s had fewer than 3 turns in a minute: %s", key, got)
			}
		}
		_ = r.Stop(t.Context())
	})
}
