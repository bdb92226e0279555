package promises

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
)

// entryReading has all answers of one agent about entries at one instant.
type entryReading struct {
	ready, trusted    bool // as in reading
	list, http, watch entries
}

func keyIndex(key string) int { return slices.Index(keys[:], strings.TrimPrefix(key, keyPrefix)) }

func toEntries(list []api.Entry, failed bool) (all entries) {
	for key := range all {
		all[key].failed = failed
	}
	for _, e := range list {
		if key := keyIndex(e.Key); key >= 0 { // a fleet has other keys
			all[key] = entry{value: string(e.Value), version: e.Version}
		}
	}
	return all
}

// followEntries keeps the result of a watch, and signals each change.
func (p *process) followEntries(ctx context.Context, cfg client.Config, prefix string) {
	update := func(all entries) {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.watched, p.entriesChanged = all, true
		p.signal()
	}
	_ = client.FollowEntries(ctx, cfg, prefix,
		func(list []api.Entry) { update(toEntries(list, false)) }, func(error) { update(toEntries(nil, true)) })
}

func (p *process) takeEntriesChanged() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	changed := p.entriesChanged
	p.entriesChanged = false
	return changed
}

func (p *process) readEntries() (r entryReading) {
	r.ready, r.trusted = p.readiness()
	list, err := p.reader.KVList(context.Background(), keyPrefix, true)
	r.list = toEntries(list, err != nil)
	for key, name := range keys {
		if err != nil { // single keys may still be answered
			e, _, err := p.reader.KVGet(context.Background(), keyPrefix+name)
			r.list[key] = entry{string(e.Value), e.Version, err != nil}
		}
	}
	var pairs []api.Entry // Key and Value have the same names in Consul's JSON
	status, body := p.get("/v1/kv/" + keyPrefix + "?recurse")
	if status == http.StatusOK {
		must(0, json.Unmarshal(body, &pairs))
	}
	r.http = toEntries(pairs, status != http.StatusOK && status != http.StatusNotFound)
	p.mu.Lock()
	defer p.mu.Unlock()
	r.watch = p.watched
	return r
}

// inventory describes all entries of users, including those of fill.
func (p *process) inventory() (text string, ok bool) {
	filled, err := p.reader.KVList(context.Background(), "fill/", false)
	list, err2 := p.reader.KVList(context.Background(), keyPrefix, true)
	var sum uint64
	for _, e := range filled {
		sum += e.Version
	}
	return fmt.Sprintf("%v and %d other entries (versions %x)", toEntries(list, false), len(filled), sum), err == nil && err2 == nil
}

func (e entry) String() string {
	if e.failed {
		return "error"
	}
	return fmt.Sprintf("%q@%d", e.value, e.version)
}

// observeEntries checks the entries of an agent. It reads them only if they may have changed.
func (w *world) observeEntries(m *machine, revised bool) {
	p := m.process
	if w.watched == "" {
		return
	}
	if p.takeEntriesChanged() || revised || !p.entries.ready || len(w.model.checkEntries(m.member, p.entries)) > 0 {
		p.entries = p.readEntries()
		w.report(w.model.checkEntries(m.member, p.entries)...)
	}
	w.model.accept(m.member, p.entries)
}
