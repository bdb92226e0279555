package decide

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
)

const never = 1 << 20 // seconds

// load describes clients, hosts and their load balancer, in seconds.
type load struct {
	hosts      int
	rate       int // new requests a second
	clients    int // each sends its next request when the last has ended
	patience   int // of the clients; 0 is endless
	timeout    int // of the load balancer; 0 is endless
	leastConns bool
	healthy    bool // at the start
	// stable and candidate return the time for a request, given the time since the update.
	stable, candidate func(r *rand.Rand, age int) int
	silentFrom        int // the load balancer reports no flows from then on
	plan              func(*Plan)
}

func takes(seconds int) func(*rand.Rand, int) int {
	return func(*rand.Rand, int) int { return seconds }
}

// traffic plays a load.
type traffic struct {
	load
	random  *rand.Rand
	flows   []Flow
	back    map[int]int // by host: when its update ends
	open    []openRequest
	counter int
}

type openRequest struct{ host, began, takes int }

func (t *traffic) send(second int) {
	var hosts []int
	for i := range t.hosts {
		if at, admitted := t.back[i]; !admitted || second >= at {
			hosts = append(hosts, i)
		}
	}
	if t.counter++; len(hosts) == 0 {
		return
	}
	host := hosts[t.counter%len(hosts)]
	if t.leastConns {
		host = slices.MinFunc(hosts, func(a, b int) int { return int(t.flows[a].Waiting) - int(t.flows[b].Waiting) })
	}
	latency := t.stable
	if t.back[host] > 0 {
		latency = t.candidate
	}
	t.flows[host].Sent++
	if d := latency(t.random, second-t.back[host]); d > 0 {
		t.flows[host].Waiting++
		t.open = append(t.open, openRequest{host, second, d})
	} else {
		t.flows[host].Total++
	}
}

func (t *traffic) play(second int) {
	t.open = slices.DeleteFunc(t.open, func(q openRequest) bool {
		f := &t.flows[q.host]
		switch age := second - q.began; {
		case age == q.takes:
			f.Total++
		case age == t.timeout:
			f.Total, f.Errors = f.Total+1, f.Errors+1
		case age != t.patience && (t.back[q.host] == 0 || second >= t.back[q.host]):
			return false
		}
		f.Waiting--
		return true
	})
	for i := 0; i < t.rate || i < 100 && len(t.open) < t.clients; i++ {
		t.send(second)
	}
}

// deploy returns the result of a deploy to one host after the other, with the codes of its waits.
func (l load) deploy(seed uint64) string {
	watch := api.Duration(api.DefaultRolloutWatch)
	r := Rollout{Plan: testPlan(), Stable: 10, Progress: map[string]Progress{}, Reports: map[string]Report{}}
	r.Plan.Options.Deploy, r.Plan.Options.Watch, r.Plan.Limit, r.Plan.Waves = true, &watch, 1, l.hosts
	if l.healthy {
		r.Plan.Start.Health = api.DeployHealthy
		r.Plan.Requests = Responses{Total: 100}
	}
	if l.plan != nil {
		l.plan(r.Plan)
	}
	c := Cluster{Servers: map[string]int{"web": l.hosts + 1}}
	for i := range l.hosts {
		c.Members = append(c.Members, Member{Name: fmt.Sprint("h", i), Wave: i + 1, Up: true, Serves: []string{"web"}})
	}
	t := traffic{load: l, random: rand.New(rand.NewPCG(seed, 0)), flows: make([]Flow, l.hosts), back: map[int]int{}}
	var d Driver
	held := false
	for second := -300; second < 1500; second++ {
		if t.play(second); second < 0 {
			continue
		}
		counters, flows := map[Counter]Responses{}, map[Counter]Flow{}
		for i, m := range c.Members {
			if at, admitted := t.back[i]; admitted && second > at { // the report follows the first requests
				r.Reports[m.Name] = Report{ID: r.Plan.ID, Phase: api.PhaseUpdated, Touched: true}
			}
			id := Counter{"lb", m.Name}
			if counters[id] = (Responses{t.flows[i].Total, t.flows[i].Errors}); l.silentFrom == 0 || second < l.silentFrom {
				flows[id] = t.flows[i]
			}
		}
		c.Now = start.Add(time.Duration(second) * time.Second)
		d.Count(r, counters, "")
		d.Track(r, flows, c.Now)
		next := d.Decide(r, c)
		p := next.Progress
		if held = held || p.WaitsCode == codeUnanswered; next.Promote {
			return fmt.Sprintf("promoted, held %v, untested %v %q", held, p.Untested, p.Warnings)
		} else if p.State != api.RolloutRunning {
			return fmt.Sprintf("wave %d blames %s, held %v: %v", p.Wave, p.Blamed, held, next)
		}
		r.Progress[r.Driver()] = p
		for i, m := range c.Members {
			if t.back[i] == 0 && slices.Contains(p.Admit, m.Name) {
				t.back[i], r.Reports[m.Name] = second+5, Report{ID: r.Plan.ID, Phase: api.PhaseApplying, Touched: true}
			}
		}
	}
	return "no end"
}

func TestReleaseThatHangs(t *testing.T) {
	t.Parallel()
	const stopped = `wave 1 blames h0, held true: .*h0 failed: it hangs`
	for name, c := range map[string]struct {
		load
		want string
	}{
		"clients give up":        {load{rate: 30, patience: 5}, stopped + `: it answered 0 of \d+ requests in 1m0s`},
		"requests stay open":     {load{rate: 30}, stopped},
		"after a healthy start":  {load{rate: 30, healthy: true}, stopped},
		"the same, few clients":  {load{clients: 4, timeout: 50, healthy: true}, `wave 1 blames h0, held true`},
		"requests time out":      {load{rate: 30, timeout: 50}, `wave 1 blames h0, held true: .*got 5xx or no answer`},
		"a request a second":     {load{rate: 1, patience: 5}, stopped},
		"leastconn":              {load{rate: 30, patience: 5, leastConns: true, stable: takes(1)}, stopped},
		"one client":             {load{clients: 1, patience: 5}, stopped},
		"four clients":           {load{clients: 4, patience: 5}, stopped},
		"four patient clients":   {load{clients: 4, timeout: 50}, `wave 1 blames h0, held true: .*4 of 4 requests got 5xx or no answer`},
		"fifty stuck clients":    {load{clients: 50}, stopped},
		"four stuck clients":     {load{clients: 4}, `promoted, held true, untested true .*too few were counted`},
		"after its first answer": {load{rate: 30, patience: 5, candidate: func(_ *rand.Rand, age int) int { return never * count(age > 5) }}, stopped},
		"it recovers":            {load{rate: 30, candidate: func(_ *rand.Rand, age int) int { return max(0, 40-age) }}, `promoted, held true`},
		"the only host":          {load{hosts: 1, rate: 30}, `promoted, held false, untested true .*not tested: .*no stable member`},
		"all hosts hang":         {load{rate: 30, patience: 5, stable: takes(never)}, `promoted, held false, untested true .*also stay open`},
		"no counters of hangs":   {load{rate: 30, silentFrom: 1}, `promoted, held false, untested true`},
		"the counters end":       {load{rate: 30, silentFrom: 30}, `promoted, held true, untested true`},
		"restart":                {load{rate: 30, plan: func(p *Plan) { p.Options.Restart = true }}, stopped},
		"repair":                 {load{rate: 30, plan: func(p *Plan) { p.Options.Repair = true }}, stopped},
		"undo":                   {load{rate: 30, plan: func(p *Plan) { p.Undoes = "earlier" }}, stopped},
		"forced undo":            {load{rate: 30, plan: func(p *Plan) { p.Undoes, p.Options.Force = "earlier", true }}, `promoted, held false, untested false`},
		"nearly all may fail":    {load{rate: 30, plan: func(p *Plan) { p.Options.Deploy, p.Options.MaxErrors = false, "90%" }}, `promoted, held false`},
	} {
		if c.hosts == 0 {
			c.hosts = 3
		}
		if c.stable == nil {
			c.stable = takes(0)
		}
		if c.candidate == nil {
			c.candidate = takes(never)
		}
		if got := c.deploy(1); !regexp.MustCompile("^" + c.want).MatchString(got) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestReleaseWithLongPollsArrives(t *testing.T) {
	t.Parallel()
	for seed := range uint64(140) {
		random := rand.New(rand.NewPCG(seed, 1))
		pick := func(values ...int) int { return values[random.IntN(len(values))] }
		hold, percent, watch := pick(2, 25, 55, 60, 90, 300), pick(5, 40, 60, 95, 100), api.Duration(time.Duration(pick(10, 100))*time.Second)
		polls := func(r *rand.Rand, _ int) int { return hold * count(r.IntN(100) < percent) }
		l := load{hosts: pick(2, 3, 5), patience: pick(0, 0, 30), leastConns: pick(0, 1) == 1, stable: polls, candidate: polls,
			plan: func(p *Plan) { p.Options.Watch = &watch }}
		l.healthy = seed%2 == 0
		if l.rate = pick(0, 0, 1, 10); l.rate == 0 {
			l.clients = pick(1, 4, 30, 200)
		}
		if got := l.deploy(seed); !regexp.MustCompile("^promoted").MatchString(got) {
			t.Errorf("seed %d, %d%% of polls of %d s, %+v: %s", seed, percent, hold, l, got)
		}
	}
}
