package promises

import (
	"fmt"
	"math/rand/v2"
	"strings"
)

var rolloutOperations = []func(*generator){
	(*generator).rollOut,
	func(g *generator) { g.add("control", g.host(), "pause") },
	func(g *generator) { g.add("control", g.host(), "resume") },
	func(g *generator) { g.add("control", g.host(), "resume") },
	func(g *generator) { g.add("control", g.host(), "abort") },
	(*generator).putRelease,
	func(g *generator) { g.add("freeze", g.host(), g.pick("on", "on", "off")) },
}

// interruptions are what happens during a rollout on an ordinary day.
var interruptions = []func(*generator){
	func(g *generator) { g.add("outage for=2s") },
	func(g *generator) { g.add("again", g.host()) },
	func(g *generator) { g.add("control", g.host(), g.pick("pause", "resume", "abort")) },
	(*generator).putRelease,
	func(g *generator) {
		g.add("freeze", g.host(), "on")
		g.pass()
		g.add(g.pick("", "", "control n0 resume", "control n0 abort"))
		g.add(g.pick("", "wait for=2s\nfreeze n0 off"))
	},
	func(g *generator) {
		hosts := g.group(g.size - 1)
		g.add("retire", hosts, g.pick("drain", "drain", "maintenance"), g.pick("", "stop"))
		g.pass()
		g.add(g.pick("", "", "retire "+hosts+" off"))
	},
	func(g *generator) {
		h := hostName(1 + g.IntN(g.size-1))
		g.add(g.pick("leave", "retire "+h+" drain stop\nwait for=1s\nleave", "shutdown", "shutdown"), h)
		g.pass()
		g.add(g.pick("", "start "+h))
	},
	func(g *generator) { g.add("blip", g.group(g.size)) },
	func(g *generator) { g.add("start", hostName(g.size)) },
	func(g *generator) {
		g.add("control", g.host(), "abort\nsettle")
		g.add("rollout", g.host(), "good waves=1,100% approve=1\nsettle\napprove", g.host())
	},
}

// generateRollouts returns the ordinary work of operators, or a scenario in which each fault begins in
// some phase of a rollout.
func generateRollouts(seed uint64) scenario {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, 2)), maxSize: 5}
	g.size = []int{3, 3, 3, 3, 4, 4, 5}[g.IntN(7)]
	kind := g.IntN(10)
	if g.deploys = g.IntN(3) == 0; kind == 0 {
		return g.emergency()
	}
	if g.deploys && kind == 1 {
		return g.flawedUndo()
	}
	ordinary, stable, cold := kind < 6, g.pick("", "release n0", "release n0", "release n0"), ""
	if g.untidy = ordinary || g.IntN(2) == 0; ordinary && stable != "" {
		cold = "cold=" + hostName(g.size)
	}
	g.add("cluster", fmt.Sprint("size=", g.size), g.pick("unavailable=1", "unavailable=1", "unavailable=2"),
		g.pick("", "", "reconnect_timeout=20s"), cold, g.servers())
	g.add("wait for=1s\n", stable)
	g.add(g.pick("", "", "protect n0"))
	if ordinary {
		return g.ordinaryRollouts()
	}
	g.operations = append(g.operations, (*generator).pass, (*generator).pass)
	for range 2 {
		g.operations = append(g.operations, rolloutOperations[g.IntN(len(rolloutOperations))])
	}
	kinds := [2]int{g.IntN(len(faults)), g.IntN(len(faults))}
	return g.withFaults(func() func(*generator) string {
		g.rollOut()
		g.pass()
		g.operate()
		return faults[kinds[g.IntN(2)]]
	})
}

func (g *generator) ordinaryRollouts() scenario {
	g.add(g.rarely("release n0 force check " + g.harm())) // the next rollout is a fix
	g.add("wait for=11s")
	for range 1 + g.IntN(3) {
		g.rollOut()
		for range g.IntN(3) {
			g.pass()
			interruptions[g.IntN(len(interruptions))](g)
		}
		g.add("settle\nwait for=3s\n", g.pick("", "control n0 resume\nsettle"))
		g.add(g.rarely(g.rarely("others "+g.host()) + "\nundo " + g.host() + "\nsettle"))
	}
	return must(parse(g.text.String()))
}

// flawedUndo returns to a release that fails on some hosts.
func (g *generator) flawedUndo() scenario {
	g.add("cluster", fmt.Sprint("size=", g.size), g.pick("unavailable=1", "unavailable=2"), g.servers())
	g.add("wait for=1s\nrelease n0", g.pick("handler", "check", "late"), "on="+g.pick("n0", "n1", "n2", "n0,n1", "n1,n2"), "\nwait for=11s")
	g.add("rollout", g.host(), "good", g.pick("waves=1,100%", "waves=2,100%"))
	g.add("undo", g.host(), "\nsettle\n", g.pick("", "control n0 resume\nsettle", "control n0 abort\nsettle"))
	return must(parse(g.text.String()))
}

// emergency lets a release break on all hosts after its promotion. The release before it starts slowly.
// The operator undoes it, or tries a fix.
func (g *generator) emergency() scenario {
	g.size = 3
	g.add("cluster size=3 slow=35s", g.pick("unavailable=1", "unavailable=2"), g.servers())
	g.add("wait for=1s\nrelease n0 good slow\nwait for=40s")
	g.add("rollout", g.host(), "late after=25s waves=1,100%", g.pick("", "approve=1"), g.errorLimit())
	g.add("settle\ncontrol n0 resume\nsettle\n", g.pick("", "others "+g.host()), "\nwait for=20s")
	if g.IntN(2) == 0 {
		g.add("undo", g.host())
	} else {
		g.add("rollout", g.host(), g.pick("good slow", "handler on=n2", "handler on=n1", "check on="+g.victim()), "waves=1,100%")
	}
	g.add("settle")
	return must(parse(g.text.String()))
}

// errorLimit is not for deploys, which refuse it without a load balancer.
func (g *generator) errorLimit() string {
	if g.deploys {
		return ""
	}
	return g.pick("", "", "errors")
}

// servers returns the options of a cluster that set up its hosts.
func (g *generator) servers() string {
	words, options := []string{g.rarely("bare=" + g.victim())}, []string{"http", "disk", "queue", "newid", "role", "green"}
	if !g.untidy {
		words, options = nil, nil
	} else {
		words = append(words, g.pick("poll=1m", "poll=1m", "poll=1s"), g.pick("", "patient"))
	}
	if g.deploys { // which fail on an instance that stays critical
		words, options = append(words, "deploy"), options[:min(len(options), 4)]
	}
	for _, option := range options {
		words = append(words, g.pick("", "", option+"="+g.list()))
	}
	return strings.Join(words, " ")
}

func (g *generator) list() string              { return strings.ReplaceAll(g.group(g.size), " ", ",") }
func (g *generator) rarely(word string) string { return g.pick(word, "", "", "", "") }

// harm returns the options of a bad release.
func (g *generator) harm() string {
	words := []string{g.pick("", "", "warning"), g.pick("", "", "on="+g.list()), g.rarely("after=9s")}
	if g.untidy {
		words = append(words, "breaks="+g.pick("ttl", "http", "http", "role", "disk", "queue"))
	}
	return strings.Join(words, " ")
}

func (g *generator) rollOut() {
	selection := g.pick("", "", fmt.Sprint("only=", 1+g.IntN(g.size-1), g.pick("", " force")))
	if g.untidy {
		selection = g.pick(selection, selection+" blue", fmt.Sprint("all only=", g.size)) + " " + g.rarely("ignore=role")
	}
	if !strings.Contains(selection, "all") {
		selection += " " + g.errorLimit()
	}
	if selection += " " + g.rarely("nodrain"); g.deploys {
		selection = ""
	}
	g.add("rollout", g.host(), g.pick("", "", "", g.host()),
		g.pick("good", "good", "good", "check "+g.harm(), "check "+g.harm(), "late "+g.harm(), "late "+g.harm(), "handler "+g.rarely("on="+g.list())),
		g.pick("waves=1,100%", "waves=1,100%", "waves=1,2,100%", "waves=2,100%", "waves=100%"), selection,
		g.rarely("failure=pause"), g.rarely("approve=1"), g.rarely("force"))
}

func (g *generator) putRelease() {
	g.add("release", g.host(), g.pick("", "same", "delete"), g.pick("", "http", "force"))
}

// pass waits for up to the time of a short rollout.
func (g *generator) pass() {
	g.add(fmt.Sprintf("wait for=%dms", g.IntN([]int{10, 2500, 8000, 16000}[g.IntN(4)])))
}
