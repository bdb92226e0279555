package rollout

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/internal/deploy/rollout/decide"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/view"
)

// FuzzRecords: with any records, the status can be printed, and a driver and a member can decide.
func FuzzRecords(f *testing.F) {
	f.Add(
		[]byte(`{"id": "r", "key": "k", "starter": "a", "version": 9, "limit": 1, "waves": 2, "servers": {"web": 2},
			"options": {"timeout_seconds": 60, "watch_seconds": 1}, "members": [{"name": "a", "wave": 1}, {"name": "b", "wave": 2}]}`),
		[]byte(`{"action": "resume", "driver": "a", "attempt": 1, "excused": ["b"]}`),
		[]byte(`{"state": "running", "wave": 1, "admit": ["a"], "return": ["b"], "results": {"b": {"phase": "failed"}}}`),
		[]byte(`{"id": "r", "phase": "updated", "touched": true, "before": {}}`))
	f.Add([]byte(`{"id": "r", "key": "k", "waves": -1, "members": [{"name": "a", "wave": 1}]}`), []byte("null"), []byte("{}"), []byte("{}"))
	now, snap := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC), view.NewStore("a").Load()
	store := kv.New(kv.Config{Writer: "a", Limit: 1 << 20})
	f.Fuzz(func(t *testing.T, plan, order, progress, report []byte) {
		all := records{}.with([]*kv.Entry{
			{Key: partKey("r", partPlan), Value: plan},
			{Key: partKey("r", partOrder), Value: order, Version: 1},
			{Key: progressKey("r", "a"), Value: progress},
			{Key: reportKey("k", "a"), Value: report},
		}).all(store)
		for _, r := range all {
			list := members(r, snap)
			if _, err := json.Marshal(r.Status(list, "")); err != nil {
				t.Fatalf("the status: %v", err)
			}
			for i := range list {
				list[i].Up, list[i].Left = true, false
			}
			if _, err := json.Marshal(new(decide.Driver).Decide(r, decide.Cluster{Now: now, Members: list}).Progress); err != nil {
				t.Fatalf("the progress: %v", err)
			}
			host := decide.Host{
				Name: "a", Now: now, Done: true, Up: func(string) bool { return true }, Servers: func() map[string][]string { return nil },
			}
			if next, _ := decide.Next(r.Report("a"), r, host); next.ID != "r" {
				t.Fatalf("the next report is %+v", next)
			}
		}
	})
}
