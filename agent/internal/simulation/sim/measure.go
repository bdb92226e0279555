package sim

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/internal/wire"
)

// Spread is the time until agents received a message, since it was created.
type Spread struct {
	First, Half, Most, All time.Duration // the first agent, 50 %, 99 % and 100 %
	Reached, Of            int
}

// Complete reports whether all agents were reached. If not, the times are those of the agents that
// were.
func (s Spread) Complete() bool { return s.Reached == s.Of }

// String returns the times in milliseconds.
func (s Spread) String() string {
	text := fmt.Sprintf("50 %% %d ms, 99 %% %d ms, 100 %% %d ms",
		s.Half.Milliseconds(), s.Most.Milliseconds(), s.All.Milliseconds())
	if !s.Complete() {
		text += fmt.Sprintf(" (only %d of %d)", s.Reached, s.Of)
	}
	return text
}

// spread sorts the times of the agents that were reached, and summarizes them. of counts all
// agents.
func spread(times []time.Duration, of int) Spread {
	s := Spread{Reached: len(times), Of: of}
	if len(times) == 0 {
		return s
	}
	slices.Sort(times)
	at := func(share float64) time.Duration { return times[min(int(share*float64(len(times))), len(times)-1)] }
	s.First = times[0]
	s.Half = at(0.5)
	s.Most = at(0.99)
	s.All = times[len(times)-1]
	return s
}

// median returns the median of each of the times. Reached and Of are those of the worst run.
func median(all []Spread) Spread {
	pick := func(f func(Spread) time.Duration) time.Duration {
		times := make([]time.Duration, len(all))
		for i, s := range all {
			times[i] = f(s)
		}
		slices.Sort(times)
		return times[len(times)/2]
	}
	worst := slices.MinFunc(all, func(a, b Spread) int { return cmp.Compare(a.Reached-a.Of, b.Reached-b.Of) })
	return Spread{
		First:   pick(func(s Spread) time.Duration { return s.First }),
		Half:    pick(func(s Spread) time.Duration { return s.Half }),
		Most:    pick(func(s Spread) time.Duration { return s.Most }),
		All:     pick(func(s Spread) time.Duration { return s.All }),
		Reached: worst.Reached,
		Of:      worst.Of,
	}
}

// Traffic is the average traffic that an agent sends.
type Traffic struct {
	BytesPerSecond   float64 // with IP, UDP and TCP headers
	PacketsPerSecond float64
	StreamShare      float64 // share of the bytes that push/pulls send
}

// Report is the result of Measure. Spreads are medians of several runs.
type Report struct {
	Nodes int

	// Cold is the time until agents that start together, and all join the first, know all others:
	// for half, 99 % and all of them. It is not measured above coldLimit agents.
	Cold  Spread
	Idle  Traffic
	Event Spread // a user event, until it is delivered
	// EventBytes is what an agent sends for one user event, with its share of the gossip that
	// follows.
	EventBytes float64
	Join       Spread // one agent joins, until the others see it
	Leave      Spread // one agent leaves, until the others see it as left
	Crash      Spread // one agent is killed, until the others mark it as failed
	Silent     Spread // the same for a host without power
	// False is the number of false failures a minute, with 5 % packet loss and one agent frozen for
	// 3 s.
	False int

	Virtual time.Duration // simulated time
	Steps   uint64        // events of the simulation
}

// rounds is how often each measurement is repeated.
const rounds = 5

// Measure simulates a cluster of the given number of agents, which know each other, and runs one
// measurement after the other. progress receives the name of the next one.
func Measure(nodes int, seed uint64, timing Timing, network Network, progress func(string)) Report {
	return measure(New(Config{Nodes: nodes + rounds, Seed: seed, Timing: timing, Network: network}), progress)
}

// measure runs the measurements of a Report, one after the other. The last agents of w, one for
// each round, are spare: they start only for the joins, and later serve as the silent hosts.
func measure(w *World, progress func(string)) Report {
	nodes := len(w.nodes) - rounds
	timing := w.cfg.Timing
	r := Report{Nodes: nodes}
	progress("start")
	w.StartAll(rounds)
	w.Run(2 * time.Second)

	progress("idle")
	r.Idle = w.traffic(nodes, max(30*time.Second, pushPullScale(timing.PushPullInterval, nodes)/4))

	progress("user events")
	before := w.counters
	began := w.Now()
	r.Event = medianOfRuns(rounds, func(i int) Spread {
		return w.measureEvent(i*nodes/rounds, fmt.Sprint("event ", i))
	})
	// Subtract the packets that an idle agent would have sent in this time.
	idle := r.Idle.BytesPerSecond * (1 - r.Idle.StreamShare) * (w.Now() - began).Seconds()
	r.EventBytes = (float64(w.counters.PacketBytes-before.PacketBytes)/float64(nodes) - idle) / rounds

	progress("joins")
	r.Join = medianOfRuns(rounds, func(i int) Spread { return w.measureJoin(nodes+i, i*nodes/rounds) })

	progress("leaves")
	// Agents that have just joined are left out: in a large cluster they pass on membership changes
	// for minutes.
	r.Leave = medianOfRuns(min(rounds, nodes/4), func(i int) Spread {
		return w.measureGone(nodes/2+i, view.StatusLeft, w.Leave, 30*time.Second)
	})
	w.Run(2*timing.Broadcast + timing.Propagate)

	progress("crashes")
	r.Crash = medianOfRuns(min(rounds, nodes/4), func(i int) Spread {
		return w.measureGone(1+i, view.StatusFailed, w.Kill, 5*time.Minute)
	})

	progress("silent hosts")
	r.Silent = medianOfRuns(rounds, func(i int) Spread {
		return w.measureGone(nodes+i, view.StatusFailed, w.PowerOff, 5*time.Minute)
	})

	progress("packet loss")
	r.False = w.measureFalse(nodes - 1)
	r.Steps = w.steps
	r.Virtual = w.Now()
	if nodes <= coldLimit {
		progress("cold start")
		r.Cold = measureCold(nodes, w.cfg)
	}
	return r
}

// medianOfRuns runs a measurement n times, and returns the median result.
func medianOfRuns(n int, run func(i int) Spread) Spread {
	var spreads []Spread
	for i := range n {
		spreads = append(spreads, run(i))
	}
	return median(spreads)
}

// coldLimit is the maximum number of agents for a cold start, in which each agent gossips the join
// of each other agent.
const coldLimit = 1000

// measureCold starts all agents of a new world 0.1 ms apart, and lets them join the first. It
// returns the times at which they know all members.
func measureCold(nodes int, cfg Config) Spread {
	cfg.Nodes = nodes
	w := New(cfg)

	known := make([]int, nodes) // how many members each agent has seen alive
	var times []time.Duration
	w.onMember = func(at, _ int32, s view.Status) {
		if s == view.StatusAlive {
			known[at]++
			if known[at] == nodes {
				times = append(times, w.Now())
			}
		}
	}

	for id := range nodes {
		w.later(time.Duration(id)*time.Millisecond/10, func() {
			w.Start(id)
			if id > 0 {
				w.JoinUntil(id, []int{0}, time.Second)
			}
		})
	}
	w.RunUntil(func() bool { return len(times) == nodes }, 10*time.Minute)
	return spread(times, nodes)
}

func (w *World) traffic(nodes int, d time.Duration) Traffic {
	before := w.counters
	w.Run(d)
	packets := float64(w.counters.Packets - before.Packets)
	bytes := float64(w.counters.PacketBytes - before.PacketBytes)
	streams := float64(w.counters.StreamBytes - before.StreamBytes)
	per := float64(nodes) * d.Seconds()
	return Traffic{
		BytesPerSecond:   (bytes + streams) / per,
		PacketsPerSecond: packets / per,
		StreamShare:      streams / (bytes + streams),
	}
}

func (w *World) running() int {
	count := 0
	for i := range w.nodes {
		if w.nodes[i].up {
			count++
		}
	}
	return count
}

// quiet is the pause between two measurements.
const quiet = 3 * time.Second

// measureEvent sends a user event, and waits until all running agents have it.
func (w *World) measureEvent(from int, name string) Spread {
	start := w.Now()
	of := w.running()
	var times []time.Duration
	w.onEvent = func(_ int32, e *wire.UserEvent) {
		if e.Name == name {
			times = append(times, w.Now()-start)
		}
	}
	if err := w.UserEvent(from, name, []byte("payload of no great size")); err != nil {
		return Spread{Of: of}
	}
	w.RunUntil(func() bool { return len(times) >= of }, time.Minute)
	w.onEvent = nil
	w.Run(quiet)
	return spread(times, of)
}

// measureJoin starts agent id, lets it join through seed, and waits until all others see it alive.
func (w *World) measureJoin(id, seed int) Spread {
	start := w.Now()
	of := w.running()
	times := w.watch(id, view.StatusAlive)
	w.Start(id)
	w.JoinUntil(id, []int{seed}, time.Second)
	w.RunUntil(func() bool { return len(*times) >= of }, 5*time.Minute)
	w.onMember = nil
	w.Run(quiet)
	return since(start, *times, of)
}

// measureGone stops an agent and waits until all others give it the status.
func (w *World) measureGone(id int, status view.Status, end func(int), limit time.Duration) Spread {
	start := w.Now()
	of := w.running() - 1
	times := w.watch(id, status)
	end(id)
	w.RunUntil(func() bool { return len(*times) >= of }, limit)
	w.onMember = nil
	w.Run(quiet)
	return since(start, *times, of)
}

// watch records when other agents first give a member a status.
func (w *World) watch(id int, status view.Status) *[]time.Duration {
	times := &[]time.Duration{}
	seen := map[int32]bool{}
	w.onMember = func(at, subject int32, s view.Status) {
		if int(subject) == id && at != subject && s == status && !seen[at] {
			seen[at] = true
			*times = append(*times, w.Now())
		}
	}
	return times
}

func since(start time.Duration, times []time.Duration, of int) Spread {
	for i := range times {
		times[i] -= start
	}
	return spread(times, of)
}

// measureFalse counts false failures on a network with faults.
func (w *World) measureFalse(stalled int) int {
	wrong := 0
	w.onMember = func(_, subject int32, s view.Status) {
		if s == view.StatusFailed && w.nodes[subject].up {
			wrong++
		}
	}
	loss := w.cfg.Network.Loss
	w.Loss(0.05)
	w.Run(10 * time.Second)
	w.Freeze(stalled, 3*time.Second)
	w.Run(50 * time.Second)
	w.Loss(loss)
	w.onMember = nil
	return wrong
}
