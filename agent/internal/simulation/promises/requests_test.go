package promises

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/gossip/gossip/agent/api"
)

// request is an operation of a client, with its meaning for the model.
type request struct {
	subject string // requests to one agent with the same subject do not overlap
	service string // that answers may have from now on
	valid   truth  // whether an agent with enough space must accept it
	send    func(context.Context, *process) error
	// apply is called before the request is sent, and again if the agent confirms it.
	apply func(confirmed bool)
}

func slotOf(s step) int {
	for i, slot := range slots {
		if s.has(slot.id) {
			return i
		}
	}
	panic("no instance in the step " + s.String())
}

func passes(status string) truth { return known(status == "passing" || status == "warning") }

func register(m *member, s step) request {
	slot, version, ttl, status := slotOf(s), s.number("v"), s.duration("ttl"), s.option("status")
	i, id := &m.instances[slot], slots[slot].id
	before := *i
	definition := map[string]any{"id": id, "name": slots[slot].service, "port": portOf(m.index, slot, version)}
	if ttl > 0 {
		definition["check"] = map[string]string{"ttl": ttl.String(), "status": status}
	}
	if slot == polledSlot {
		definition["check"] = map[string]any{
			"name": polledCheck, "http": "/",
			"interval": polledInterval.String(), "failures_before_critical": patience,
		}
	}
	keep := s.duration("keep")
	if keep > 0 {
		definition["keep_critical"] = keep.String()
	}
	body := must(json.Marshal(definition))
	return request{
		subject: id, service: slots[slot].service, valid: yes,
		send: func(ctx context.Context, p *process) error {
			if s.has("http") {
				return p.put(ctx, "service/register?replace-existing-checks=true", body)
			}
			_, err := p.rpc.ServiceRegister(ctx, api.ServiceRegisterRequest{Definition: body, ReplaceChecks: true})
			return err
		},
		apply: func(confirmed bool) {
			if i.define(version, confirmed); slot == polledSlot {
				m.registered = time.Now()
			}
			certain := confirmed || before.exists() == no // if a new instance appears, it has its check
			i.checked.set(known(ttl > 0), certain)
			i.keep, i.passed.least = span[time.Duration]{0, max(keep, i.keep.most)}, time.Time{}
			if certain {
				i.keep = span[time.Duration]{keep, keep}
			}
			if ttl == 0 {
				return
			}
			i.ttl = span[time.Duration]{min(ttl, i.ttl.least), max(ttl, i.ttl.most)}
			if certain {
				i.ttl = span[time.Duration]{ttl, ttl}
			}
			result := passes(status)
			if before.checked != no { // an existing check may keep its result
				result = either(result, before.result())
			}
			i.report(result, certain)
			i.unsaved = i.unsaved || m.diskFull
		},
	}
}

func deregister(m *member, s step) request {
	i, id := &m.instances[slotOf(s)], slots[slotOf(s)].id
	return request{
		subject: id, valid: i.exists(),
		send: func(ctx context.Context, p *process) error {
			if s.has("http") {
				return p.put(ctx, "service/deregister/"+id, nil)
			}
			return p.rpc.ServiceDeregister(ctx, id)
		},
		apply: func(confirmed bool) {
			i.define(-1, confirmed)
			i.maintenance.set(no, confirmed)
			i.drain.set(no, confirmed)
			if confirmed {
				*i = instance{}
			}
		},
	}
}

func report(m *member, s step) request {
	i, id := &m.instances[slotOf(s)], slots[slotOf(s)].id
	body := fmt.Appendf(nil, `{"Status": %q}`, s.option("status"))
	return request{
		subject: id, valid: min(i.exists(), i.checked),
		send: func(ctx context.Context, p *process) error {
			req := api.CheckUpdateRequest{ID: "service:" + id}
			if s.has("http") {
				return p.put(ctx, "check/update/"+req.ID, body)
			}
			if err := json.Unmarshal(body, &req); err != nil {
				return err
			}
			return p.rpc.CheckUpdate(ctx, req)
		},
		apply: func(confirmed bool) {
			i.report(passes(s.option("status")), confirmed)
			i.unsaved = i.unsaved || m.diskFull
		},
	}
}

func maintenance(m *member, s step) request {
	req := api.ServiceMaintenanceRequest{On: s.has("on"), Drain: s.verb == "drain"}
	target, valid, path := &m.switches, yes, "maintenance"
	if !s.has("all") {
		i := &m.instances[slotOf(s)]
		req.ID = slots[slotOf(s)].id
		target, valid, path = &i.switches, i.exists(), "service/maintenance/"+req.ID
	}
	this, other := &target.maintenance, &target.drain
	if req.Drain {
		this, other = other, this
	}
	return request{
		subject: req.ID, valid: valid,
		send: func(ctx context.Context, p *process) error {
			if s.has("http") && !req.Drain {
				return p.put(ctx, fmt.Sprint(path, "?enable=", req.On), nil)
			}
			return p.rpc.ServiceMaintenance(ctx, req)
		},
		apply: func(confirmed bool) {
			this.set(known(req.On), confirmed)
			if !req.On {
				other.set(no, false) // the manual does not say whether one ends the other
			}
		},
	}
}

func tag(m *member, s step) request {
	version, suffix := s.number("v"), ""
	for word, v := range map[string]int{"p=1": backupVersion, "w=0": idleVersion, "drain": idleVersion, "off": -1} {
		if s.has(word) {
			version, suffix = v, ","+word
		}
	}
	return request{
		subject: "settings", service: "cache", valid: maybe, // it fails if no member can be reached
		send: func(ctx context.Context, p *process) error {
			if version < 0 {
				return p.rpc.UpdateTags(ctx, nil, []string{"svc:cache"})
			}
			value := fmt.Sprintf("%d%s", portOf(m.index, tagSlot, version), suffix)
			return p.rpc.UpdateTags(ctx, map[string]string{"svc:cache": value}, nil)
		},
		apply: func(confirmed bool) { m.instances[tagSlot].define(version, confirmed) },
	}
}

func reload(m *member, s step) request {
	version, services := -1, "[]"
	if !s.has("off") {
		version = s.number("v")
		services = fmt.Sprintf(`[{"id": "web-file", "name": "web", "port": %d, "weights": {"passing": 1, "warning": 1}}]`,
			portOf(m.index, fileSlot, version))
	}
	return request{
		subject: "settings", service: "web", valid: yes,
		send: func(_ context.Context, p *process) error {
			p.settings.Services = nil
			if err := json.Unmarshal([]byte(services), &p.settings.Services); err != nil {
				return err
			}
			_, err := p.agent.Reload(*p.settings)
			return err
		},
		apply: func(confirmed bool) { m.instances[fileSlot].define(version, confirmed) },
	}
}

// fill writes entries. If the store is too small for them, it leaves no space at all.
func fill(_ *member, s step) request {
	return request{
		subject: "entries", valid: yes, apply: func(bool) {},
		send: func(ctx context.Context, p *process) error {
			for rest, size := s.number("kb")<<10, 50<<10; rest > 0 && size > 0; {
				write := api.KVWrite{Key: fmt.Sprint("fill/", rest), Value: make([]byte, size)}
				if _, err := p.rpc.KVChange(ctx, api.KVWriteRequest{Writes: []api.KVWrite{write}, NoWait: true}); err != nil {
					size /= 2
				} else {
					rest -= size
				}
			}
			return nil
		},
	}
}
