package promises

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// A scenario has one step in each line: a verb, then hosts (n1), words and options (ttl=20s). A step
// that is impossible, such as a request to a stopped agent, is skipped. So a scenario remains valid
// when steps are removed.
type scenario []step

type step struct {
	verb  string
	hosts []int
	words []string
}

// requests are the steps of clients. Consecutive ones run concurrently, unless they change the
// same thing. With the word http, they use Consul's API instead of RPC.
var requests = map[string]func(*member, step) request{
	"register":    register,    // HOST ID [v=N] [ttl=D] [status=S] [keep=D]; v changes the port
	"deregister":  deregister,  // HOST ID
	"report":      report,      // HOST ID status=S
	"maintenance": maintenance, // HOST ID|all on|off
	"drain":       maintenance, // HOST ID|all on|off
	"tag":         tag,         // HOST [v=N] [w=0|p=1|drain|off]: the service cache
	"reload":      reload,      // HOST [v=N] [off]: an instance of web in the settings
	"fill":        fill,        // HOST kb=N: write entries
}

// actions are all other steps. They wait for the requests before them.
var actions = map[string]func(*world, step){
	"cluster":   (*world).create, // size=N [defaults] [invited [listed]] [named] [reconnect_timeout=D] [kv_limit=N] [splay] [flaky] [awaits] [unavailable=N] [sites] [events]
	"wait":      func(w *world, s step) { w.wait(s.duration("for")) },
	"start":     eachHost((*world).start),     // HOSTS [wiped] [addr=N] [clock=D] [kv_limit=N] [cluster=1] [spare]
	"stop":      eachHost((*world).stop),      // HOSTS: SIGTERM
	"kill":      eachHost((*world).stop),      // HOSTS: SIGKILL
	"poweroff":  eachHost((*world).stop),      // HOSTS: they do not even refuse connections
	"leave":     eachHost((*world).stop),      // HOSTS: gossip leave
	"terminate": eachHost((*world).stop),      // HOSTS: SIGTERM with leave_on_terminate
	"clone":     eachHost((*world).clone),     // HOST for=D: a copy with its name and data runs, too
	"pause":     eachHost((*world).pause),     // HOST for=D
	"serf":      eachHost((*world).startSerf), // HOSTS: until the next start, they have no gossip agent
	"diskfull":  eachHost((*world).fillDisk),
	"diskfree":  eachHost((*world).freeDisk),
	"age":       (*world).age, // for=D: days; together, longer than kv_tombstone_ttl

	"scalein":    eachHost((*world).scaleIn),     // HOSTS lose power one by one
	"forceleave": eachHost((*world).forceLeave),  // HOST [prune]
	"programs":   eachHost((*world).setPrograms), // HOSTS up|standby|late|hung|down: a standby listens, but fails its check

	"found":    eachHost((*world).refound), // HOST: if all invited hosts with the entries may be lost
	"identify": (*world).identify,          // name|key: of the second cluster

	"put":    eachHost((*world).write),    // HOSTS KEYS [if=seen|other] [http]: several keys are an import
	"delete": eachHost((*world).write),    // HOSTS KEY|prefix=P [if=seen] [http]
	"empty":  eachHost((*world).empty),    // HOST: delete the entries of fill
	"verify": eachHost((*world).compare),  // HOST
	"event":  eachHost((*world).fire),     // HOST deploy|job
	"clock":  eachHost((*world).setClock), // HOSTS ahead=D, in a cluster with the word events; also while agents run

	// These need a cluster with unavailable=N. See server for its other options, and effect for RELEASE.
	"rollout":  (*world).rollOut,                 // HOSTS RELEASE OPTIONS, which rolloutOptions reads
	"again":    eachHost((*world).startAgain),    // HOST: repeat the latest start
	"undo":     eachHost((*world).undo),          // HOST: after the end of the latest rollout
	"others":   eachHost((*world).rollOutOthers), // HOST: after the end of the latest rollout
	"approve":  eachHost((*world).approveLate),   // HOST: the rollouts that have ended
	"blip":     eachHost((*world).blip),          // HOSTS
	"shutdown": eachHost((*world).shutDown),      // HOST
	"control":  eachHost((*world).control),       // HOST pause|resume|abort
	"release":  eachHost((*world).putRelease),    // HOST [RELEASE] [same|delete] [http|force]
	"protect":  eachHost((*world).protect),       // HOST
	"freeze":   eachHost((*world).freeze),        // HOST on|off
	"retire":   eachHost((*world).retire),        // HOSTS drain|maintenance|off [stop]: stop also ends the server
	"outage":   (*world).outage,                  // for=D: of the database, which the check http needs
	"settle":   (*world).settle,                  // until no rollout runs or rolls back

	// These need a cluster with sites. The last three replace each other.
	"failover": eachHost((*world).setRule), // HOST [min=N] [after=D] [all]
	"unlink":   (*world).unlink,            // HOSTS drop all packets from and to the other site
	"lag":      (*world).unlink,            // HOSTS get them late
	"relink":   (*world).unlink,

	// Each of these replaces the previous one.
	"cut":    (*world).disturb, // HOSTS [gossip] are partitioned from the others; gossip: only that port
	"reject": (*world).disturb, // the same, but connections are refused
	"oneway": (*world).disturb, // HOSTS can send, but receive nothing
	"noudp":  (*world).disturb, // HOSTS receive only TCP
	"slow":   (*world).disturb, // HOSTS have 20 Mbit/s
	"heal":   (*world).disturb,
}

func eachHost(f func(*world, *machine, step)) func(*world, step) {
	return func(w *world, s step) {
		for _, h := range s.hosts {
			f(w, w.machines[h], s)
		}
	}
}

// maxHosts is the number of hosts. They are named n0, n1 and so on.
const maxHosts = 20

// usualHosts is the limit of all generators but one.
const usualHosts = 12

func hostName(h int) string { return "n" + strconv.Itoa(h) }

func parseHost(name string) (h int, ok bool) {
	h, err := strconv.Atoi(name[1:])
	return h, err == nil && name[0] == 'n' && h < maxHosts
}

func parse(text string) (scenario, error) {
	var sc scenario
	for line := range strings.Lines(text) {
		fields := strings.Fields(line)
		if len(fields) == 0 || fields[0] == "#" {
			continue
		}
		s := step{verb: fields[0]}
		for _, word := range fields[1:] {
			if h, ok := parseHost(word); ok {
				s.hosts = append(s.hosts, h)
			} else {
				s.words = append(s.words, word)
			}
		}
		sc = append(sc, s)
		valid := actions[s.verb] != nil || requests[s.verb] != nil && len(s.hosts) == 1
		if sc.isFleet() {
			valid = fleetActions[s.verb] != nil
		}
		if !valid {
			return nil, fmt.Errorf("invalid step %q", line)
		}
	}
	return sc, nil
}

func (sc scenario) isFleet() bool { return sc[0].verb == "fleet" }

func (sc scenario) uses(verbs ...string) bool {
	return slices.ContainsFunc(sc, func(s step) bool { return slices.Contains(verbs, s.verb) })
}

func (sc scenario) String() string {
	var text strings.Builder
	for _, s := range sc {
		fmt.Fprintln(&text, s)
	}
	return text.String()
}

func (s step) String() string {
	fields := []string{s.verb}
	for _, h := range s.hosts {
		fields = append(fields, hostName(h))
	}
	return strings.Join(append(fields, s.words...), " ")
}

// isFault reports whether an action is more than the ordinary work of an operator.
func (s step) isFault() bool {
	ordinary := strings.Fields("cluster wait leave terminate shutdown heal rollout again undo others approve control " +
		"release protect freeze retire outage blip settle")
	return !slices.Contains(ordinary, s.verb) && (s.verb != "start" || len(s.words) > 0)
}

// names reports whether an option is a list with this host.
func (s step) names(option string, host int) bool {
	return slices.Contains(strings.Split(s.option(option), ","), hostName(host))
}

func (s step) has(word string) bool { return slices.Contains(s.words, word) }

func (s step) without(word string) step {
	s.words = slices.DeleteFunc(slices.Clone(s.words), func(w string) bool { return w == word })
	return s
}

// option returns the value of an option, or "".
func (s step) option(name string) string {
	for _, word := range s.words {
		if value, ok := strings.CutPrefix(word, name+"="); ok {
			return value
		}
	}
	return ""
}

func (s step) number(name string) int { return must(strconv.Atoi("0" + s.option(name))) }

func (s step) duration(name string) time.Duration {
	if s.option(name) == "" {
		return 0
	}
	return must(time.ParseDuration(s.option(name)))
}

// must is for errors that only a mistake in the test can cause.
func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// shrink removes steps for as long as the scenario fails. The first step stays.
func shrink(sc scenario, fails func(scenario) bool) scenario {
	for size := len(sc) / 2; size > 0; size /= 2 {
		for end := len(sc); end > 1; end -= size {
			if shorter := slices.Concat(sc[:max(1, end-size)], sc[end:]); fails(shorter) {
				sc = shorter
			}
		}
	}
	return sc
}
