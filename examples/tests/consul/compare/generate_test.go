package compare

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/url"
	"strings"
)

// request goes to one agent of each cluster. The method DNS has the name in path, and the type in body.
type request struct {
	node               int
	method, path, body string
}

func (r request) String() string {
	return fmt.Sprintf("n%d: %s %s %s", r.node+1, r.method, r.path, r.body)
}

type object = map[string]any

// generator draws requests from few names, so that they meet. They depend only on the seed.
type generator struct{ *rand.Rand }

func pick[T any](g generator, list ...T) T { return list[g.IntN(len(list))] }

func (g generator) oneIn(n int) bool { return g.IntN(n) == 0 }

// sometimes sets a field in one of n objects.
func (g generator) sometimes(n int, o object, field string, values ...any) {
	if g.oneIn(n) {
		o[field] = pick(g, values...)
	}
}

func text(o object) string {
	data, _ := json.Marshal(o) // has only texts, numbers and such
	return string(data)
}

func escape(id string) string { return strings.ReplaceAll(url.PathEscape(id), "%2F", "/") }

// instance returns the ID and the name of an instance.
func (g generator) instance() (id, name string) {
	i := pick(g, [][2]string{
		{"web", "web"}, {"web-2", "web"}, {"host:web:8080", "Web"}, {"order@10.0.0.1/a #[1]", "OrderApi"}, {"订单", "OrderApi"}, {"db", "db"},
	}...)
	return i[0], i[1]
}

func (g generator) name() string {
	return pick(g, "web", "web", "WEB", "OrderApi", "orderapi", "db", "ext-db", "none")
}
func (g generator) node() string { return pick(g, "n1", "n1", "N1", "n2", "ext", "none") }
func (g generator) tag() string  { return pick(g, "v1", "V1", "v2", "eu", "none") }
func (g generator) key() string {
	return pick(g, "a", "app", "app/", "app/a", "app/A", "app/b/c", "app/b/d", "apple", "app/with%20space", "app/%E9%94%AE")
}

func (g generator) checkID() string {
	id, _ := g.instance()
	return pick(g, "service:"+id, "service:"+id, "service:"+id+":1", "service:"+id+":2", "own "+id, "disk")
}

func (g generator) check() object {
	c := object{pick(g, "TTL", "ttl"): "1h"}
	g.sometimes(2, c, "Status", "passing", "passing", "warning", "critical")
	g.sometimes(4, c, "Notes", "see the manual")
	g.sometimes(4, c, "Name", "alive", "ready")
	return c
}

func (g generator) service() object {
	id, name := g.instance()
	s := object{pick(g, "Name", "name"): name, "Port": pick(g, 80, 8080, 8081)}
	if id != name || g.oneIn(2) {
		s["ID"] = id
	}
	g.sometimes(2, s, "Tags", []string{"v1"}, []string{"v2", "eu"}, []string{"V1", "a=b c"}, []string{}, nil)
	g.sometimes(3, s, "Address", "10.1.0.5", "10.1.0.6", "2001:db8::5", "")
	g.sometimes(3, s, "Meta", object{"env": "prod"}, object{"env": "test", "text": "a\tb\u00a0c", "none": nil}, object{})
	g.sometimes(4, s, "Weights", object{"Passing": 10, "Warning": 1}, object{"Passing": 3, "Warning": 3})
	g.sometimes(4, s, "TaggedAddresses", object{"wan": object{"Address": "192.0.2.1", "Port": 443}}, object{"grpc": object{"Address": "grpc://host:9090"}})
	g.sometimes(8, s, pick(g, "EnableTagOverride", "enable_tag_override"), false)
	g.sometimes(8, s, "Connect", object{"Native": false})
	own := g.check()
	own["CheckID"] = "own " + id
	switch g.IntN(6) {
	case 0, 1:
		s["Check"] = g.check()
	case 2:
		s["Checks"] = []object{g.check(), g.check()}
	case 3:
		s["Checks"] = []object{own}
	case 4:
		s["Check"] = object{}
	}
	if g.oneIn(10) { // a mistake
		bad := pick(g, object{"Prot": 80}, object{"Address": "0.0.0.0"}, object{"Port": "80"}, object{"Meta": object{"a b": "c"}},
			object{"Weights": object{"Passing": -1}}, object{"Tags": "v1"}, object{"Check": object{"TTL": "1h", "Status": "odd"}},
			object{"Check": object{"TTL": "soon"}})
		for field, value := range bad {
			s[field] = value
		}
	}
	return s
}

// report returns the result of a check. Its output depends only on its status.
func (g generator) report() request {
	r := pick(g, [][2]string{{"pass", "passing"}, {"pass", "passing"}, {"warn", "warning"}, {"fail", "critical"}}...)
	if g.oneIn(3) {
		return request{0, "PUT", "agent/check/update/" + escape(g.checkID()), text(object{"Status": r[1], "Output": "is " + r[1]})}
	}
	return request{0, "PUT", "agent/check/" + r[0] + "/" + escape(g.checkID()) + "?note=is+" + r[1], ""}
}

// registration returns a change of the services of an agent.
func (g generator) registration() request {
	put := func(path, body string) request { return request{0, "PUT", path, body} }
	id, _ := g.instance()
	switch n := g.IntN(100); {
	case n < 30:
		return put("agent/service/register"+pick(g, "", "?replace-existing-checks=true"), text(g.service()))
	case n < 38:
		return put("agent/service/deregister/"+escape(id), "")
	case n < 43:
		c := g.check()
		c["Name"], c["ID"], c["ServiceID"] = "extra", "own "+id, id
		return put("agent/check/register", text(c))
	case n < 45:
		c := g.check()
		c["Name"] = "disk"
		return put("agent/check/register", text(c))
	case n < 52:
		return put("agent/check/deregister/"+escape(pick(g, g.checkID(), g.checkID(), "disk")), "")
	case n < 58:
		return put("agent/service/maintenance/"+escape(id)+pick(g, "?enable=true", "?enable=true&reason=move", "?enable=false", "?enable=false", "?enable=0", ""), "")
	case n < 62:
		return put("agent/maintenance"+pick(g, "?enable=true", "?enable=true&reason=kernel", "?enable=false", "?enable=false", "?enable=false", "?enable=x"), "")
	}
	return g.report()
}

// external returns a change of a node without an agent.
func (g generator) external() request {
	id := pick(g, "ext-db", "web")
	if g.oneIn(4) {
		o := pick(g, object{}, object{"ServiceID": id}, object{"ServiceID": id}, object{"CheckID": "c-" + id})
		o["Node"] = "ext"
		return request{0, "PUT", "catalog/deregister", text(o)}
	}
	o := object{"Node": "ext", "Address": pick(g, "10.9.7.7", "10.9.7.8")}
	g.sometimes(2, o, "NodeMeta", object{"env": "prod"})
	g.sometimes(4, o, "SkipNodeUpdate", true)
	if !g.oneIn(5) {
		s := object{"Service": id, "Port": 5432}
		g.sometimes(2, s, "Tags", []string{"v1"})
		g.sometimes(3, s, "Address", "10.1.0.7")
		g.sometimes(3, s, "Meta", object{"env": "prod"})
		o["Service"] = s
	}
	if g.oneIn(2) {
		o["Check"] = object{"Name": "c-" + id, "ServiceID": id, "Status": pick(g, "passing", "passing", "warning", "")}
	}
	return request{0, "PUT", "catalog/register", text(o)}
}

func (g generator) event() request {
	return request{0, "PUT", "event/fire/" + pick(g, "deploy", "restart") + pick(g, "", "", "?node=n1", "?node=^n2", "?service=none", "?tag=v1"), pick(g, "", "v2")}
}

func (g generator) entry() request {
	if g.oneIn(4) {
		return request{0, "DELETE", "kv/" + g.key() + pick(g, "", "", "", "?recurse"), ""}
	}
	return request{0, "PUT", "kv/" + g.key() + pick(g, "", "", "?flags=7", "?flags=18446744073709551615"), pick(g, "", "1", "2", "\x00\xff")}
}

// options returns some of the parameters.
func (g generator) options(all ...string) string {
	var some []string
	for _, option := range all {
		if g.oneIn(4) {
			some = append(some, option)
		}
	}
	return "?" + strings.Join(some, "&")
}

func (g generator) filter(expressions ...string) string {
	return "filter=" + url.QueryEscape(pick(g, expressions...))
}

func (g generator) serviceFilter() string {
	return g.filter("Port != 80", "Service == web and v1 not in Tags", `"订" in ID`, "wan in TaggedAddresses", "Meta is not empty")
}

func (g generator) checkFilter() string {
	return g.filter("Status != passing", "Type == maintenance", `ServiceID == ""`, "ServiceName == web", "Name matches `^(alive|extra)`")
}

// catalog returns a read that can block.
func (g generator) catalog() request {
	mode := pick(g, "stale", "consistent", "dc=dc1", "token=x", "near=none")
	return request{0, "GET", pick(g,
		"catalog/nodes"+g.options(mode, g.filter("Node == n1", `Address matches "^127"`, "env in Meta", "Nod == x")),
		"catalog/services"+g.options(mode),
		"catalog/service/"+g.name()+g.options(mode, "tag="+g.tag(), "tag="+g.tag(), g.filter("ServicePort == 80", "v1 in ServiceTags", "ServiceMeta.env != prod")),
		"catalog/node/"+g.node()+g.options(mode, g.serviceFilter()),
		"catalog/node-services/"+g.node()+g.options(mode, g.serviceFilter()),
		"health/service/"+g.name()+g.options(mode, "tag="+g.tag(), pick(g, "passing", "passing=1", "passing=false"), "node-meta=env:prod"),
		"health/service/"+g.name()+"?passing",
		"health/service/"+g.name()+"?"+g.filter("Service.Meta.env == prod", "Checks.Status == warning", "not Checks.Status != passing",
			"Node.Node == n2 or Service.Tags is empty", "Service.Weights.Passing == 10", "Checks.CheckID == disk", "Service.Port >"),
		"health/checks/"+g.name()+g.options(mode, g.checkFilter()),
		"health/node/"+g.node()+g.options(mode, g.checkFilter()),
		"health/state/"+pick(g, "any", "passing", "warning", "critical")+g.options(mode),
	), ""}
}

func (g generator) entries() request {
	return request{0, "GET", "kv/" + pick(g, g.key(), g.key(), g.key(), "") + pick(g, "?", "?", "?raw", "?recurse", "?keys", "?keys&recurse", "?keys&separator=/"), ""}
}

// local returns a read about the agent itself, or one with a mistake.
func (g generator) local() request {
	id, name := g.instance()
	return request{0, "GET", pick(g,
		"agent/services"+g.options(g.serviceFilter()), "agent/checks"+g.options(g.checkFilter()), "agent/service/"+escape(id), "catalog/datacenters",
		"agent/health/service/id/"+escape(id)+pick(g, "", "?format=text"), "agent/health/service/name/"+name+pick(g, "", "?format=text"),
		pick(g, "catalog/nodes?index=x", "catalog/nodes?wait=x", "catalog/nodes?dc=other", "catalog/nodes?stale&consistent", "nothing",
			"health/service/web?passing=maybe", "health/service/", "catalog/service/", "catalog/node/", "health/node/", "health/checks/",
			"health/state/", "agent/check/pass/disk", "agent/service/register"),
	), ""}
}

func (g generator) question() request {
	dc := pick(g, "", "", ".dc1")
	if g.oneIn(20) {
		return request{0, "DNS", "0a010005.addr" + dc + ".consul.", "A"}
	}
	return request{0, "DNS", pick(g,
		g.name()+".service"+dc, g.name()+".service"+dc, g.tag()+"."+g.name()+".service"+dc, "_"+g.name()+"._tcp.service"+dc,
		"_"+g.name()+"._"+g.tag()+".service"+dc, "_"+g.name()+"._tcp"+dc, g.node()+".node"+dc,
	) + ".consul.", pick(g, "A", "A", "SRV", "SRV", "AAAA")}
}
