package promises

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"strings"
)

// generator writes a random scenario. Each seed uses only a few kinds of operations and faults, so
// that these meet each other often.
type generator struct {
	*rand.Rand
	text       strings.Builder
	hosts      []string // in a scenario about sites; otherwise they are numbered up to size
	size       int
	maxSize    int
	second     bool     // there is a second cluster
	untidy     bool     // hosts have several checks
	deploys    bool     // rollouts have the rules of gossip deploy
	instances  []string // HOST ID
	focus      int      // the host of the latest fault
	pinned     bool     // all operations use that host
	operations []func(*generator)
}

var operations = []func(*generator){
	func(g *generator) { g.add("deregister", g.instance(), g.protocol()) },
	func(g *generator) { g.add("report", g.instance(), "status=critical", g.protocol()) },
	func(g *generator) {
		g.add("report", g.instance(), "status="+g.pick("passing", "warning", "critical"), g.protocol())
	},
	func(g *generator) { g.add("maintenance", g.instance(), g.pick("on", "on", "off"), g.protocol()) },
	func(g *generator) { g.add("drain", g.instance(), g.pick("on", "on", "off")) },
	func(g *generator) { g.add(g.pick("drain", "maintenance"), g.host(), "all", g.pick("on", "off")) },
	func(g *generator) { g.add("tag", g.host(), g.pick("", "w=0", "p=1", "p=1", "drain")) },
	func(g *generator) { g.add("reload", g.host(), g.pick("", "v=1", "off")) },
	(*generator).setPrograms,
}

// faults begin a fault, and return the step that ends it.
var faults = []func(*generator) string{
	func(g *generator) string { return g.down(g.victim()) },
	func(g *generator) string { return g.down(g.victim()) + g.pick(" wiped", " wiped", " kv_limit=1") },
	func(g *generator) string {
		return g.down(g.victim()) + g.pick(" clock=3m", " clock=-3m", " clock=300h", " clock=-300h") + g.pick("", " wiped")
	},
	func(g *generator) string {
		return g.down(g.victim()) + fmt.Sprint(" addr=", 1+g.IntN(2*g.size), g.pick("", " wiped"))
	},
	(*generator).restartSome,
	(*generator).startNew,
	func(g *generator) string { return g.disturb("cut", g.group(g.size/2)) },
	func(g *generator) string { return g.disturb("reject", g.group(g.size/2)) },
	func(g *generator) string { g.add(g.pick("oneway", "slow"), g.victim()); return "heal" },
	func(g *generator) string { return g.disturb("noudp", g.victim()) },
	func(g *generator) string {
		g.add(g.pick("pause", "pause", "clone"), g.victim(), g.pick("for=1s", "for=4s", "for=15s"))
		return ""
	},
	func(g *generator) string {
		h := g.victim()
		g.add("diskfull", h)
		g.operateAtFault()
		return g.pick("", "diskfree "+h+"\n") + g.pick("stop ", "kill ") + h + "\nstart " + h
	},
	func(g *generator) string {
		end := g.down(g.victim())
		g.add("serf", hostName(g.focus))
		g.add(g.pick("", "wait for=35s"))
		return end
	},
	(*generator).flap,
	func(g *generator) string { return g.scaleIn(g.group(g.size-1), g.host()) },
	func(g *generator) string { return g.loseRack(g.group(g.size-1), g.host()) },
	func(g *generator) string { return g.closePort(g.group(g.size / 2)) },
	func(g *generator) string { return g.cutPower(g.victim()) },
	func(g *generator) string { g.add("fill", g.victim(), g.pick("kb=100", "kb=1100")); return "" },
}

func (g *generator) restartSome() string { return g.down(g.group(g.size)) + g.pick("", " wiped") }

// startNew adds hosts, which may meet each other first.
func (g *generator) startNew() string {
	for range 1 + g.IntN(3) {
		g.size = min(g.size+1, g.maxSize)
		g.focus = g.size - 1
		g.add("start", hostName(g.focus))
	}
	return ""
}

func (g *generator) flap() string {
	hosts := g.group(g.size - 1)
	for range flapReturns {
		end := g.down(hosts)
		g.add("wait for=4s\n", end, "\nwait for=1s")
	}
	return ""
}

func (g *generator) setPrograms() {
	g.add("programs", g.host(), g.pick("up", "standby", "down", "down"))
}

func (g *generator) scaleIn(hosts, operator string) string {
	g.add("scalein", hosts)
	g.add(g.pick("", "wait for=12s", "wait for=50s\nforceleave "+operator))
	return "start " + hosts
}

// loseRack takes hosts or their agents away at once.
func (g *generator) loseRack(hosts, operator string) string {
	g.add(g.pick("poweroff", "poweroff", "kill"), hosts)
	g.outlast(operator)
	return "start " + hosts
}

// closePort separates only the agents.
func (g *generator) closePort(hosts string) string {
	g.add(g.pick("cut", "reject"), hosts, "gossip")
	g.outlast(strings.Fields(hosts)[0])
	return "heal"
}

// outlast waits until lost members must be held. Then their ports change, or the hold ends.
func (g *generator) outlast(operator string) {
	g.add("wait for=50s")
	g.add(g.pick("", "", "programs "+g.host()+" down", "programs "+g.host()+" down", "forceleave "+operator+g.pick("", " prune"), "wait for=5m"))
	g.add("wait for=12s")
}

// cutPower switches a primary off, which returns as a standby.
func (g *generator) cutPower(host string) string {
	if !g.untidy { // only the model of rollouts knows the checks of nodes
		g.add("register", host, "web-http")
	}
	g.add("wait for=11s\npoweroff", host, "\nprograms", host, "standby\nwait", g.pick("for=0s", "for=20s"))
	return "start " + host
}

var generators = map[string]func(seed uint64) scenario{
	"fleet": generateFleet, "services": generateServices, "entries": generateEntries,
	"rollouts": generateRollouts, "sites": generateSites, "large": generateLarge, "events": generateEvents,
}

// shares selects a generator by the last digit of a seed.
var shares = [10]string{"fleet", "services", "entries", "rollouts", "fleet", "sites", "services", "entries", "rollouts", "fleet"}

func generatorOf(seed uint64) string {
	if seed%100 == 36 { // it costs as much as ten others
		return "large"
	}
	return shares[seed%10]
}

// arrangement is how the hosts of a seed are set up.
type arrangement int

const (
	recommended arrangement = iota // by gossip init and gossip join alone
	edited                         // with an invitation, and with seeds or intervals of the operator
	uninvited
)

func arrangementOf(seed uint64) arrangement {
	return [...]arrangement{recommended, recommended, edited, uninvited}[seed/20%4]
}

// generate returns the scenario of a seed.
func generate(seed uint64) scenario {
	sc, hosts := generators[cmp.Or(*onlyGenerator, generatorOf(seed))](seed), arrangementOf(seed)
	add := func(word string, condition bool) {
		if condition {
			sc[0].words = append(sc[0].words, word)
		}
	}
	if sc[0].has("events") {
		return sc
	}
	add("defaults", hosts == recommended || seed/10%2 == 0)
	add("invited", hosts != uninvited)
	if sc.isFleet() {
		return sc
	}
	add("awaits", seed/10%3 != 0)
	twice := hosts == uninvited && sc.mayFoundTwice()
	add("listed", hosts == edited)
	add("named", twice || hosts != recommended && seed/80%3 == 0)
	for i, s := range sc {
		if s.verb == "leave" && (twice || seed/80%2 == 0) {
			sc[i].verb = "terminate"
		}
	}
	if hosts != uninvited {
		return sc.withFoundings()
	}
	return sc
}

// withFoundings lets the operator check after each rebuild whether the cluster must be founded again.
func (sc scenario) withFoundings() (longer scenario) {
	for _, s := range sc {
		if longer = append(longer, s); s.has("wiped") {
			longer = append(longer, step{verb: "found", hosts: s.hosts[:1]})
		}
	}
	return longer
}

// mayFoundTwice reports whether several hosts without data may share a write before they have met the
// others. Without a cluster name, or after gossip leave, the operator must then merge two stores.
// The seeds of a fleet cover that.
func (sc scenario) mayFoundTwice() bool {
	blank := map[int]bool{}
	for _, s := range sc {
		for _, h := range s.hosts {
			if s.has("wiped") || s.verb == "start" && h >= sc[0].number("size") && h < spareHost {
				blank[h] = true
			}
		}
	}
	return len(blank) > 1 && sc.uses("put", "delete", "fill", "release", "rollout", "failover")
}

func generateServices(seed uint64) scenario {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, 0)), maxSize: usualHosts}
	g.size = []int{3, 3, 4, 5, 5}[g.IntN(5)]
	if g.IntN(25) == 0 {
		g.size = 6 + g.IntN(usualHosts-5)
	}
	g.add("cluster", fmt.Sprint("size=", g.size), g.pick("", "", "reconnect_timeout=20s"), g.pick("", "", "kv_limit=1"))
	g.operations = append(g.operations, (*generator).register, (*generator).tag)
	for range 4 {
		g.operations = append(g.operations, operations[g.IntN(len(operations))])
	}
	for range 2 + g.IntN(2*g.size) {
		g.register()
	}
	g.operate()
	kinds := [2]int{g.IntN(len(faults)), g.IntN(len(faults))}
	if seed%3 == 0 {
		g.hang()
	}
	return g.withFaults(func() func(*generator) string { return faults[kinds[g.IntN(2)]] })
}

// hang lets the check of one instance time out. Another one hangs, too, or replaces it.
func (g *generator) hang() {
	first, second := g.host(), g.host()
	g.add("programs", second, g.pick("up", "standby"))
	g.add("register", first, "web-http\nregister", second, "web-http\nwait for=25s")
	g.add("programs", first, "hung\nwait", g.pick("for=1s", "for=25s"))
	g.add("programs", second, g.pick("up", "hung"), "\nwait for=20s")
	g.add(g.pick("", "drain "+second+" web-http on"))
}

// generateLarge returns a short scenario with all hosts, because some code begins above 16 members. Above
// all, an agent then rejoins in another way.
func generateLarge(seed uint64) scenario {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, 5)), size: maxHosts, maxSize: maxHosts}
	g.add("cluster", fmt.Sprint("size=", g.size))
	g.operations = append(g.operations, (*generator).register, (*generator).put, (*generator).delete,
		operations[g.IntN(len(operations))], entryOperations[g.IntN(len(entryOperations))])
	for range 4 {
		g.register()
	}
	g.put()
	kinds := []func(*generator) string{faults[g.IntN(len(faults))], (*generator).restartSome, (*generator).restartAll}
	return g.withFaults(func() func(*generator) string { return kinds[max(0, g.IntN(4)-1)] })
}

// withFaults completes the scenario by some faults, with operations during and between them.
func (g *generator) withFaults(next func() func(*generator) string) scenario {
	g.add("wait for=11s")
	var overlapping string
	for range 1 + g.IntN(3) {
		end := next()(g)
		g.operate()
		g.add("wait", "for="+g.pick("0s", "300ms", "2s", "2s", "5s", "5s", "12s", "12s", "35s", "65s"))
		g.operate()
		g.add(overlapping)
		if overlapping = end; g.IntN(4) > 0 {
			g.add(end)
			overlapping = ""
		}
		g.operate()
		g.add("wait", "for="+g.pick("0s", "50ms", "1s", "11s"))
	}
	return must(parse(g.text.String()))
}

func (g *generator) add(words ...string)         { fmt.Fprintln(&g.text, strings.Join(words, " ")) }
func (g *generator) pick(words ...string) string { return words[g.IntN(len(words))] }
func (g *generator) protocol() string            { return g.pick("", "http") }

func (g *generator) host() string {
	if g.hosts != nil {
		return g.siteHost()
	}
	if g.pinned {
		return hostName(g.focus)
	}
	return g.pick(hostName(g.focus), hostName(g.IntN(g.size)), hostName(g.IntN(g.size)))
}

func (g *generator) victim() string {
	g.focus = g.IntN(g.size)
	return hostName(g.focus)
}

// group returns up to n hosts, and prefers many.
func (g *generator) group(n int) string {
	var names []string
	for _, g.focus = range g.Perm(g.size)[:1+max(g.IntN(n), g.IntN(n))] {
		names = append(names, hostName(g.focus))
	}
	return strings.Join(names, " ")
}

// instance prefers instances on the host of the latest fault.
func (g *generator) instance() string {
	if i := g.pick(g.instances...); strings.HasPrefix(i, hostName(g.focus)+" ") {
		return i
	}
	return g.pick(g.instances...)
}

func (g *generator) register() {
	instance := g.host() + " " + g.pick("web", "web", "web-2", "db", "web-http")
	if g.instances = append(g.instances, instance); strings.HasSuffix(instance, "web-http") {
		g.add("register", instance, g.pick("", "", "v=1"), g.protocol())
		return
	}
	check := g.pick("", "ttl=1h", "ttl=1h status=passing", "ttl=1h status=passing", "ttl=1h status=passing",
		"ttl=20s status=passing", "ttl=1h status=critical")
	g.add("register", instance, g.pick("", "", "v=1"), check, g.protocol())
}

func (g *generator) operate() {
	for range g.IntN(4) {
		g.operations[g.IntN(len(g.operations))](g)
	}
}

func (g *generator) operateAtFault() {
	g.pinned = true
	g.operate()
	g.operate()
	g.pinned = false
}

func (g *generator) tag() { g.add("tag", g.host(), g.pick("", "v=1", "v=2", "off")) }

func (g *generator) down(hosts string) (end string) {
	g.add(g.pick("stop", "kill", "kill", "poweroff", "leave"), hosts)
	return "start " + hosts
}

// disturb often lasts for longer than the bounds, because less is promised before.
func (g *generator) disturb(verb, hosts string) (end string) {
	g.add(verb, hosts)
	g.operate()
	g.add(g.pick("", "wait for=70s"))
	g.operateAtFault()
	return "heal"
}
