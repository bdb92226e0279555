package promises

import (
	"fmt"
	"math/rand/v2"
)

var rolloutOperations = []func(*generator){
	(*generator).rollOut,
	func(g *generator) { g.add("control", g.host(), "pause") },
	func(g *generator) { g.add("control", g.host(), "resume") },
	func(g *generator) { g.add("control", g.host(), "resume") },
	func(g *generator) { g.add("control", g.host(), "abort") },
	func(g *generator) { g.add("release", g.host()) },
}

// generateRollouts returns a scenario in which each fault begins in some phase of a rollout.
func generateRollouts(seed uint64) scenario {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, 2)), maxSize: 5}
	g.size = []int{3, 3, 3, 3, 4, 4, 5}[g.IntN(7)]
	g.add("cluster", fmt.Sprint("size=", g.size), g.pick("unavailable=1", "unavailable=1", "unavailable=2"),
		g.pick("", "", "reconnect_timeout=20s"))
	g.add("wait for=1s\n", g.pick("", "release n0", "release n0", "release n0"))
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

func (g *generator) rollOut() {
	g.add("rollout", g.host(), g.pick("", "", "", g.host()), g.pick("good", "good", "good", "check", "late", "handler"),
		g.pick("waves=1,100%", "waves=1,100%", "waves=1,2,100%", "waves=2,100%", "waves=100%"),
		g.pick("", "", fmt.Sprint("only=", 1+g.IntN(g.size-1))), g.pick("", "", "", "failure=pause"), g.pick("", "", "", "", "nodrain"))
}

// pass waits for up to the time of a short rollout.
func (g *generator) pass() {
	g.add(fmt.Sprintf("wait for=%dms", g.IntN([]int{10, 2500, 8000, 16000}[g.IntN(4)])))
}
