package kvhandler

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestAwaitTurn(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := newHost()
		h.took = 10 * time.Second
		r := h.start(t, "entry:release/=./apply")
		defer func() { _ = r.Stop(t.Context()) }()
		waited := func(changed bool) string {
			start := time.Now()
			if err := r.AwaitTurn(t.Context(), "release/web", changed); err != nil {
				t.Fatal(err)
			}
			return time.Since(start).String()
		}
		write := func(key, value string) {
			h.write(t, key, value)
			synctest.Wait()
		}
		expect(t, "idle", waited(false), "0s")
		write("release/api", "1")
		write("release/db", "1")
		expect(t, "before the change", waited(false), "20s")
		write("release/api", "2")
		write("release/web", "1")
		write("release/db", "2")
		expect(t, "after the change", waited(false), "10s")
		expect(t, "while it runs", waited(false), "0s")
		time.Sleep(11 * time.Second)
		expect(t, "after it has run", waited(true), "0s")

		busy := make(chan struct{})
		go func() {
			defer close(busy)
			for range 60 {
				h.write(t, "release/api", time.Now().String())
				time.Sleep(time.Second)
			}
		}()
		expect(t, "beside a key that changes all the time", waited(false), "19s")
		<-busy
	})
}

func TestAwaitTurnWithSplay(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := newHost()
		h.took = time.Second
		r := h.start(t, "entry:release/,splay:1h=./apply")
		defer func() { _ = r.Stop(t.Context()) }()
		h.write(t, "release/web", "1")
		if err := r.AwaitTurn(t.Context(), "release/web", true); err != nil {
			t.Fatal(err)
		}
		expect(t, "state", string(r.Status("release/web")[0].State), "running")
	})
}
