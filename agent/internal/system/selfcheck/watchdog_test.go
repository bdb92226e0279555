package selfcheck

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/internal/system/life"
)

func TestWatchdog(t *testing.T) {
	const long = 10 * time.Minute
	for name, c := range map[string]struct {
		blocked, disk      time.Duration
		busy, unsupervised bool
		reported           bool
		saves, exits       int32
	}{
		"healthy":        {},
		"slow":           {blocked: 19 * time.Second},
		"recovers":       {blocked: 59 * time.Second, reported: true, saves: 1},
		"hangs":          {blocked: long, reported: true, saves: 2, exits: 1},
		"disk hangs too": {blocked: long, disk: long, reported: true, saves: 2, exits: 1},
		"unsupervised":   {blocked: long, unsupervised: true, reported: true, saves: 2},
		"long queue":     {blocked: long, busy: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var saves, exits, feeds atomic.Int32
				began := time.Now().Add(interval)
				cfg := Config{
					Parts: []Part{{"store", func() {}}, {"core", func() { time.Sleep(c.blocked - time.Since(began)) }}},
					Feed:  func(time.Duration) { feeds.Add(1) },
					Save: func(error) {
						saves.Add(1)
						time.Sleep(c.disk)
					},
				}
				if c.busy {
					cfg.Progress = map[string]func() uint64{"core": func() uint64 { return uint64(feeds.Load()) }}
				}
				if !c.unsupervised {
					cfg.Exit = func(error) {
						exits.Add(1)
						if took := time.Since(began); took < time.Minute || took > 72*time.Second {
							t.Errorf("exit after %v", took)
						}
					}
				}
				w, g := new(Watchdog), life.New(t.Context())
				defer func() { _ = g.Stop(t.Context()) }()
				w.Start(g, cfg)
				time.Sleep(26 * time.Second)
				if err := w.Err(); (err != nil) != c.reported || err != nil && !strings.Contains(err.Error(), "its core") {
					t.Errorf("after 26 s: %v", err)
				}
				time.Sleep(long)
				if w.Err() != nil || saves.Load() != c.saves || exits.Load() != c.exits || feeds.Load() != 126 {
					t.Errorf("at the end: %v, %d saves, %d exits, %d feeds", w.Err(), saves.Load(), exits.Load(), feeds.Load())
				}
			})
		})
	}
}

func TestOnlyRunningTimeCounts(t *testing.T) {
	for name, c := range map[string]struct {
		gaps []int // between ticks, in seconds
		want time.Duration
	}{
		"on time":   {[]int{5, 5, 5}, 3 * interval},
		"suspended": {[]int{5, 3604, 1, 5}, 2 * interval},
		"starved":   {[]int{8, 2, 14, 7, 30, 9}, 0},
	} {
		s, at := stall{looked: time.Now()}, position{part: new(Part)}
		for _, gap := range c.gaps {
			s.observe(s.looked.Add(time.Duration(gap)*time.Second), at)
		}
		if s.length != c.want {
			t.Errorf("%s: counted %v, want %v", name, s.length, c.want)
		}
	}
}

func TestStarvedProcessGetsMoreTime(t *testing.T) {
	for name, c := range map[string]struct {
		ticks []int // in seconds since the start began
		want  time.Duration
	}{
		"a little late": {[]int{1, 6, 15}, frozenLimit},
		"slow start":    {[]int{6}, starvedLimit},
		"missed tick":   {[]int{0, 11, 15, 20}, starvedLimit},
		"recovered":     {[]int{0, 11, 20, 30, 40, 50, 60, 70, 75}, frozenLimit},
	} {
		began := time.Now()
		p, got := pace{due: began}, time.Duration(0)
		for _, tick := range c.ticks {
			got = p.limit(began.Add(time.Duration(tick) * time.Second))
		}
		if got != c.want {
			t.Errorf("%s: the limit is %v, want %v", name, got, c.want)
		}
	}
}

func TestStacksAreRecentForADay(t *testing.T) {
	dir := t.TempDir()
	if err := SaveStacks(dir, errors.New("hang")); err != nil {
		t.Fatal(err)
	}
	for age, want := range map[time.Duration]bool{23 * time.Hour: true, 25 * time.Hour: false, -25 * time.Hour: false} {
		err := os.Chtimes(filepath.Join(dir, StacksFile), time.Time{}, time.Now().Add(-age))
		if err != nil || Recent(dir).IsZero() == want {
			t.Errorf("at the age of %v: %v, %v", age, Recent(dir), err)
		}
	}
}
