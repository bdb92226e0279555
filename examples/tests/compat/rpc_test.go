package compat

import (
	"go/constant"
	"go/types"
	"maps"
	"net"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-msgpack/v2/codec"
)

// call sends one command on a new connection. It returns the error of the answer, and a function
// that reads the next header or body.
func (h *host) call(name string, body object) (failure string, next func() object) {
	next = h.send(name, body)
	return next()["Error"].(string), next
}

// send is call without the wait for the header of the answer.
func (h *host) send(name string, body object) (next func() object) {
	t := h.t
	conn, err := net.Dial("tcp", h.rpc())
	must(t, err)
	t.Cleanup(func() { conn.Close() })
	must(t, conn.SetDeadline(time.Now().Add(patience)))
	handle := &codec.MsgpackHandle{WriteExt: true}
	handle.MapType = reflect.TypeFor[object]()
	values := []object{{"Command": "handshake", "Seq": 1}, {"Version": 1}, {"Command": name, "Seq": 2}}
	if !slices.Contains([]string{"members", "stats", "list-keys", "leave"}, name) {
		values = append(values, merge(object{}, nil, body))
	}
	var data strings.Builder
	for _, v := range values {
		must(t, codec.NewEncoder(&data, handle).Encode(v))
	}
	_, err = conn.Write([]byte(data.String()))
	must(t, err)
	decoder := codec.NewDecoder(conn, handle)
	next = func() (v object) {
		if err := decoder.Decode(&v); err != nil {
			t.Fatalf("RPC %s: %v", name, err)
		}
		return v
	}
	next()
	return next
}

// mustCall is call for a command that must succeed.
func (h *host) mustCall(name string, body object) (next func() object) {
	h.t.Helper()
	failure, next := h.call(name, body)
	if failure != "" {
		h.t.Fatalf("RPC %s: %s", name, failure)
	}
	return next
}

// constants returns the values of the constants of package api whose names have a prefix.
func (b *build) constants(t *testing.T, prefix string) (values []string) {
	scope := b.stable(t)["agent/api"].Scope()
	for _, name := range scope.Names() {
		if c, ok := scope.Lookup(name).(*types.Const); ok && strings.HasPrefix(name, prefix) {
			values = append(values, constant.StringVal(c.Val()))
		}
	}
	if len(values) == 0 {
		t.Fatalf("found no constants %s*", prefix)
	}
	return values
}

// TestRPC speaks the protocol itself, as clients in other languages do.
func TestRPC(t *testing.T) {
	var commands []string
	filters := strings.Fields("* user user:a query query:a member-join member-leave member-failed member-update member-reap")
	guard(t, "rpc", func(t *testing.T, b *build) surface {
		if b != tree {
			commands = append(commands, b.constants(t, "Command")...)
			filters = append(filters, b.constants(t, "Filter")...)
		}
		hosts, s := populated(t, b, acceptTokens), surface{}
		h := hosts[0]
		s.addAnswers(h, hosts[1])
		s.addDeploy(h, hosts[1])
		s.addReport(hosts[1])
		h.addUnusedRelease()
		s.addAnswer(h, "x-gossip-deploy-retire", object{"Service": "unused"})
		s.addRates(hosts[1])
		s.addRing(hosts[1])
		s.addForced(h)
		for filter, cause := range map[string]string{
			"user:a": "event -coalesce=false a x", "query:a": "query -timeout=1s a x",
			"member-update": "tags -set a=1", "x-gossip-revision": "tags -set a=2",
		} {
			if failure, next := h.call("stream", object{"Type": filter}); failure == "" {
				h.cli(strings.Fields(cause)...)
				s.addValue("header", next())
				s.addValue("record "+filter, next())
			}
		}
		s.addUpdate(h)
		s.addConflict(h)
		s.addAnswer(h, "x-gossip-balancer-forget", object{"Node": h.name})
		for _, filter := range filters {
			if failure, _ := h.call("stream", object{"Type": filter}); failure == "" {
				s["filter "+filter] = present
			}
		}
		others := slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(commands))), func(name string) bool { return name == "leave" })
		for _, name := range append(others, "leave") {
			if s["answer "+name] == "" {
				if failure, _ := h.call(name, nil); failure == "Unsupported command" {
					continue
				}
			}
			s["command "+name] = present
		}
		return s
	})
}

// addAnswers adds the fields of the answers that have a body.
func (s surface) addAnswers(h, peer *host) {
	requests := map[string]object{
		"members": nil, "stats": nil, "list-keys": nil, "x-gossip-doctor": nil, "x-gossip-services": nil,
		"members-filtered":    {"Name": "n2"},
		"join":                {"Existing": []string{peer.bind()}},
		"get-coordinate":      {"Node": "n2"},
		"install-key":         {"Key": newKey()},
		"x-gossip-check-key":  {"Command": "use-key", "Key": newKey()},
		"x-gossip-event":      {"Name": "deploy", "Payload": []byte("n2"), "Wait": 50 * time.Second},
		"x-gossip-why":        {"Node": "n2", "All": true},
		"x-gossip-kv-list":    {"Key": "app/a"},
		"x-gossip-kv-history": {"Key": "app/a"},
		"x-gossip-kv-status":  {"Key": "app/a", "Wait": 50 * time.Second, "Handled": true},
		"x-gossip-kv-watch":   {"Prefix": "app/", "Wait": time.Millisecond},
		"x-gossip-kv-write":   {"Writes": []object{{"Key": "b", "Value": []byte("x"), "Flags": 1}}},

		"x-gossip-versions": nil, "x-gossip-reload": nil, "x-gossip-sites": nil, "x-gossip-site-identity": nil,
		"x-gossip-failover-list": nil, "x-gossip-rollout-list": nil,
		"x-gossip-kv-room":           {"Sizes": []object{{"Key": "c", "Size": 1}}},
		"x-gossip-external-register": {"Node": "rds-2", "Definition": []byte(`{"name": "sql", "address": "127.0.0.2"}`)},
		"x-gossip-failover-set":      {"service": "api", "sites": []string{"us", "ap"}, "min_healthy": 1},
		"x-gossip-rollout-start":     {"key": "app/a", "value": []byte("v2"), "options": object{"service": "web"}, "dry_run": true},
		"x-gossip-rollout-status":    {"Key": "app/done", "Values": true},
		"x-gossip-rollout-control":   {"Key": "app/running", "Action": "pause"},

		"x-gossip-backup": nil, "x-gossip-kv-readers": nil, "x-gossip-invite": nil, "x-gossip-cluster-found": nil,
		"x-gossip-failover-check": nil, "x-gossip-kv-protected": nil,
		"x-gossip-token-export": nil, "x-gossip-token-list": nil,
		"x-gossip-gate":         {"nodes": []string{"n1", "n2"}, "service": "api", "step": "note"},
		"x-gossip-kv-protect":   {"Key": "release/other"},
		"x-gossip-rollout-undo": {"key": "app/done", "dry_run": true},
		"x-gossip-token-import": {"records": []string{"imported read " + strings.Repeat("1", 64)}},
		"x-gossip-token-new":    {"name": "ci", "level": "write", "scope": object{"keys": []string{"a"}}},
		"x-gossip-token-remove": {"name": "ci"},

		"x-gossip-kv-restore": {"Entries": []object{{"key": "app/a", "value": []byte("old"), "version": 2, "created_version": 2, "written_by": "n9"}}},

		"x-gossip-containers-report": {"States": []object{{"ID": "missing", "Problem": "it is paused", "Planned": true}}},
	}
	for _, name := range slices.Sorted(maps.Keys(requests)) {
		s.addAnswer(h, name, requests[name])
	}
}

func (s surface) addAnswer(h *host, name string, request object) {
	if failure, next := h.call(name, request); failure == "" {
		s.addValue("answer "+name, next())
	} else if failure != "Unsupported command" || h.build != tree {
		h.t.Errorf("RPC %s: %s", name, failure)
	}
}

// addDeploy adds the answers to the requests of a deploy.
func (s surface) addDeploy(h, peer *host) {
	addShop(h, peer)
	s.addAnswer(h, "x-gossip-deploy-announce", object{"Service": "shop", "Release": "v1"})
	h.mustCall("x-gossip-rollout-start", object{
		"key": shopKey, "value": []byte("v1"), "options": object{"service": "shop", "deploy": true, "drain_seconds": 0, "watch_seconds": 0},
	})
	h.await("deploy -format=json shop", `"promoted"`, `"ended"`, `"deploy": true`, `"requested": "v1"`)
	s.addAnswer(h, "x-gossip-deploy-status", object{"Service": "shop"})
	s.addAnswer(h, "x-gossip-deploy-status", object{"Service": "shop", "Requests": true, "CompareTag": true})
	s.addAnswer(h, "x-gossip-deploy-status", object{"Service": "missing"}) // with a refusal
}

// addReport adds the question for the problems of a load balancer.
func (s surface) addReport(h *host) {
	question := h.mustCall("x-gossip-balancer", object{"Name": "reporting", "Services": []string{"shop"}, "Reports": true})
	question() // the header
	asked := question()
	if asked["Report"] != true {
		h.t.Errorf("want a question with Report, got %v", asked)
	}
	s.addValue("record x-gossip-balancer with Reports", asked)
	h.mustCall("x-gossip-balancer-answer", object{"Name": "reporting", "ID": asked["ID"], "Done": true, "Problems": object{"Items": []object{
		{"target": "haproxy/edge", "services": []string{"shop"}, "level": "warn", "text": "it is slow", "remedy": "wait"},
	}}, "Routes": object{"Items": []object{{"route": "shop.example.com", "service": "shop"}}}})
}

// addRates adds the question for the requests of a service, and the sum of the answers.
func (s surface) addRates(h *host) {
	question := h.mustCall("x-gossip-balancer", object{"Name": "rating", "Services": []string{"web"}, "Counts": true, "Rates": true})
	answer := h.send("x-gossip-requests", object{"Service": "web"})
	var asked object
	for asked["Rates"] != true {
		question() // the header
		asked = question()
	}
	s.addValue("record x-gossip-balancer with Rates", asked)
	h.mustCall("x-gossip-balancer-answer", object{"Name": "rating", "ID": asked["ID"], "Done": true, "Rates": object{"Items": []object{
		{"node": h.name, "id": "web", "per_second": 2.5, "failed_share": 0.5},
	}}})
	answer() // the header
	s.addValue("answer x-gossip-requests", answer())
}

// addRing adds the services of an agent whose load balancer has a hash ring.
func (s surface) addRing(h *host) {
	h.register("cache")
	ring := object{"part": object{"service": "cache"}, "drain_timeout": time.Minute}
	h.mustCall("x-gossip-balancer", object{"Name": "ring", "Services": []string{"cache"}, "Rings": []object{ring}})
	h.await("service show -format=json cache", `"keys_move_after_seconds": 60`)
	s.addAnswer(h, "x-gossip-services", nil)
}

// addForced adds the plan of a rollout that overrides a guard.
func (s surface) addForced(h *host) {
	options := object{"service": "web", "force": true, "ignore_checks": []string{"missing"}}
	s.addAnswer(h, "x-gossip-rollout-start", object{
		"key": "app/a", "value": []byte("v2"), "options": options, "dry_run": true,
	})
}

// addConflict adds the answers about two stores.
func (s surface) addConflict(h *host) {
	other := h.addConflict("n3")
	s.addAnswer(other, "x-gossip-cluster-merge", object{"node": h.name, "check": true, "force": true})
	s.addAnswer(other, "x-gossip-cluster-adopt", object{"node": h.name})
}

// addUpdate adds the records of an update of a service, and the question to its load balancer.
func (s surface) addUpdate(h *host) {
	question := h.mustCall("x-gossip-balancer", object{"Name": "edge", "Services": []string{"api"}})
	record := h.mustCall("x-gossip-service-update", object{"Service": "api", "MinHealthy": 1})
	question() // the header
	asked := question()
	s.addValue("record x-gossip-balancer", asked)
	if failure, _ := h.call("x-gossip-balancer-answer", object{"Name": "edge", "ID": asked["ID"], "Done": true}); failure != "" {
		h.t.Fatalf("RPC x-gossip-balancer-answer: %s", failure)
	}
	for {
		record() // the header
		step := record()
		s.addValue("record x-gossip-service-update", step)
		if step["Step"] == "ready" {
			return
		}
	}
}
