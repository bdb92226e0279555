package promises

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/api"
)

// call runs a request to its end. Unless it waits for another member, it takes no virtual time, so
// that consecutive ones on different hosts are concurrent.
func (w *world) call(f func(context.Context) error) (err error) {
	w.background("call", func() error { return f(w.t.Context()) }, func(result error) { err = result })
	w.finish()
	return err
}

// batch is a request that changes entries.
type batch struct {
	requests []api.KVWrite
	writes   []*write
	missed   *write // if the request succeeds without a change, it has denied this write
	valid    truth  // whether the agent must accept it
}

// plan adds the writes of a step to the model.
func (w *world) plan(m *machine, s step, before entryReading) batch {
	b := batch{valid: max(maybe, known(before.trusted && !m.diskFull))}
	prefix, deletion := s.option("prefix"), s.verb == "delete"
	if prefix != "" {
		b.requests = []api.KVWrite{{Key: prefix, Delete: true, Prefix: true}}
	}
	for key, name := range keys {
		if !s.has(name) && (prefix == "" || !strings.HasPrefix(keyPrefix+name, prefix)) {
			continue
		}
		e, condition := before.list[key], s.option("if")
		if e.value == "" && (deletion || condition != "") && b.missed == nil {
			b.missed = w.model.missed(m.member, key)
		}
		asksOthers := deletion && condition == ""
		if e.value == "" && (w.model.crowded(m.member) || asksOthers && !w.model.healthy()) {
			b.valid = min(b.valid, maybe)
		}
		change := w.model.newWrite(m.member, key, deletion)
		req := api.KVWrite{Key: keyPrefix + name, Value: []byte(change.value), Delete: deletion}
		if condition != "" {
			req.If = &e.version
		}
		if condition == "other" {
			e.version, b.valid = max(e.version, 2)-1, no
		}
		if b.writes = append(b.writes, change); prefix == "" {
			b.requests = append(b.requests, req)
		}
	}
	return b
}

// write sends a put or a deletion, and records what the agent has confirmed.
func (w *world) write(m *machine, s step) {
	p := m.process
	if p == nil {
		return
	}
	before := p.readEntries()
	b := w.plan(m, s, before)
	byHTTP := s.has("http") && len(b.requests) == 1 && b.requests[0].If == nil
	concurrent := len(s.hosts) > 1 // the next host writes before this write has spread
	mustConfirm := w.model.mustConfirm(m.member)
	var resp api.KVWriteResponse
	err := w.call(func(ctx context.Context) (err error) {
		if byHTTP {
			return p.writeHTTP(ctx, b.requests[0])
		}
		resp, err = p.rpc.KVChange(ctx, api.KVWriteRequest{Writes: b.requests, NoWait: concurrent})
		return err
	})
	if savedOnlyHere(err) && !m.diskFull {
		resp.Uncopied = err.Error()
		err = nil
	}
	if resp.Uncopied != "" && mustConfirm {
		w.report(violation{"entries: unconfirmed without a reason", fmt.Sprint(s, ": ", resp.Uncopied)})
	}
	if err == nil && b.valid == no {
		w.report(violation{"entries: condition ignored", s.String()})
	} else if err != nil && b.valid == yes {
		w.report(violation{"entries: refused without a reason", fmt.Sprint(s, ": ", err)})
	}
	for _, change := range b.writes {
		waited := time.Since(change.at) > 0 // for its seeds, or for the members that a deletion asks
		change.at = time.Now()
		changed := slices.ContainsFunc(resp.Entries, func(e api.Entry) bool { return e.Key == keyPrefix+keys[change.key] }) ||
			byHTTP && (change.value != "" || before.list[change.key].value != "")
		denied := err == nil && b.missed != nil && b.missed.key == change.key
		changed = changed || denied && byHTTP && waited // it has fetched the key meanwhile, or the value will show
		if denied && (!changed || change.value != "") {
			w.report(violation{"entries: success from an incomplete store", fmt.Sprint(s, " overlooks the ", b.missed)})
		}
		switch {
		case m.diskFull && (err != nil || resp.Unsaved != ""): // it may have taken effect
		case err == nil && changed:
			change.saved = true
			change.hold(m.member)
			if resp.Uncopied == "" && !concurrent {
				w.checkCopied(m, change)
			}
		case err == nil && byHTTP: // the response does not show whether it has fetched and deleted the key
		default:
			w.model.cancel(change)
		}
	}
	w.observe()
}

// savedOnlyHere reports whether a write by HTTP has taken effect without a copy. Consul's API has no
// field for that.
func savedOnlyHere(err error) bool {
	return err != nil && strings.Contains(err.Error(), string(api.ErrUncopied))
}

// checkCopied must be called at the moment when an agent has confirmed a write.
func (w *world) checkCopied(writer *machine, change *write) {
	if !w.model.mustCopy(writer.member) {
		return
	}
	for _, m := range w.machines {
		if m != writer && m.process != nil && w.model.mayHave(m.process.readEntries().list[change.key], change) {
			return
		}
	}
	w.report(violation{"entries: confirmed, but on one member", change.String()})
}

func (p *process) writeHTTP(ctx context.Context, req api.KVWrite) error {
	method, path := http.MethodPut, "kv/"+req.Key
	if req.Delete {
		method = http.MethodDelete
	}
	if req.Prefix {
		path += "?recurse"
	}
	return p.send(ctx, method, path, req.Value)
}

// empty deletes the entries of fill. A full store must accept that, and all agents become ready.
func (w *world) empty(m *machine, s step) {
	p := m.process
	if p == nil {
		return
	}
	before := p.readEntries()
	filled, _ := p.reader.KVList(w.t.Context(), "fill/", false) // without any, it needs an answer of a member
	err := w.call(func(ctx context.Context) error {
		_, err := p.rpc.KVWrite(ctx, api.KVWrite{Key: "fill/", Delete: true, Prefix: true})
		return err
	})
	if err != nil && before.trusted && !m.diskFull && (len(filled) > 0 || w.model.healthy()) {
		w.report(violation{"entries: a full store cannot shrink", fmt.Sprint(s, ": ", err)})
	}
	if err == nil && before.ready && w.model.healthy() && !w.model.twoClusters() && passed(w.model.filledAt.Add(spreadBound)) {
		w.wait(spreadBound) // until the deletions no longer depend on this host
		w.model.emptied = after(w.model.rejoin)
	}
}

// compare runs kv verify. Members that it reports as equal must have equal entries.
func (w *world) compare(m *machine, s step) {
	if m.process == nil {
		return
	}
	before, complete := w.inventories(), true
	for key := range keys {
		complete = complete && (m.shown[key].value != "" || w.model.missed(m.member, key) == nil)
	}
	var resp api.KVStatusResponse
	err := w.call(func(ctx context.Context) (err error) {
		resp, err = m.process.rpc.KVStatus(ctx, api.KVStatusRequest{})
		return err
	})
	own, ok := before[hostName(m.index)]
	if err != nil || !resp.OK || !maps.Equal(before, w.inventories()) {
		return
	}
	if !complete && !ok && len(resp.Members) == 1 {
		w.report(violation{"entries: success from an incomplete store", s.String()})
	}
	for _, member := range resp.Members {
		if other, listed := before[member.Name]; ok && listed && member.Status == api.KVSame && other != own {
			w.report(violation{"entries: verify overlooks a difference", fmt.Sprintf("%v: %s, but %s has %s", s, own, member.Name, other)})
		}
	}
}

// inventories returns the keys and versions of each agent that lists them.
func (w *world) inventories() map[string]string {
	all := map[string]string{}
	for _, m := range w.machines {
		if m.process != nil {
			if list, ok := m.process.inventory(); ok {
				all[hostName(m.index)] = list
			}
		}
	}
	return all
}

// checkConvergence must be called when all bounds have passed since the last step.
func (w *world) checkConvergence() {
	all, first := w.inventories(), map[int]string{}
	for _, m := range w.machines {
		name := hostName(m.index)
		if _, ok := all[name]; !ok || !m.process.readEntries().ready {
			continue
		}
		if other, ok := first[m.cluster]; !ok {
			first[m.cluster] = name
		} else if all[name] != all[other] {
			w.report(violation{"entries: ready agents differ", fmt.Sprintf("%s has %s, but %s has %s", name, all[name], other, all[other])})
		}
	}
}
