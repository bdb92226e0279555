package browser

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/gossip/gossip/examples/internal/harness"
)

func TestSuspendedAgent(t *testing.T) {
	var process *harness.Process
	a := startWith(t, []string{"a"}, nil, func(options []string) *harness.Process {
		process = background(t, nil, "gossip", options...)
		return process
	})[0]
	p := open(t, a.url()+"ui/#/rollouts")
	p.sees("Live")

	// An agent that only has nothing to report stays live.
	p.do(`new MutationObserver(() => { window.lost ||= document.body.dataset.link !== 'live'; }).observe(document.body, {attributes: true});
		void setTimeout(() => { window.waited = true; }, 10000)`)
	p.until("window.waited")
	if p.holds("window.lost") {
		t.Error("the page has lost its connection to an idle agent")
	}

	must(t, process.Signal(syscall.SIGSTOP))
	began := time.Now()
	p.sees("No connection")
	if took := time.Since(began); took > 10*time.Second {
		t.Errorf("the page was live for %v", took)
	}
	must(t, process.Signal(syscall.SIGCONT))
	p.sees("Live")
}

// Each write of the page has a condition, which the store of an isolated agent refuses for a deleted key.
func TestSaveWhileMostHostsAreSilent(t *testing.T) {
	var processes []*harness.Process
	agents := startWith(t, []string{"a", "b", "c", "d"}, nil, func(options []string) *harness.Process {
		processes = append(processes, background(t, nil, "gossip", options...))
		return processes[len(processes)-1]
	})
	agents[0].put(t, "kv/k", "old")
	run(t, "kv", "rm", "k", "-rpc-addr="+agents[0].host+":7373")
	p := open(t, agents[0].url())
	p.sees("All 4 members are alive")
	for _, process := range processes[1:] {
		must(t, process.Signal(syscall.SIGSTOP))
	}
	p.sees("This list may be wrong")

	p.visit("#/entries/k")
	for _, value := range []string{"new", "changed"} {
		p.fill("#value", value)
		p.click("Save")
		p.sees("(present value) " + value)
		p.lacksButtons("Discard changes")
	}
}

// processorTime returns the time that a process has run.
func processorTime(b *testing.B, p *harness.Process) (sum time.Duration) {
	b.Helper()
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", p.Pid()))
	if err != nil {
		b.Fatal(err)
	}
	_, afterName, _ := strings.Cut(string(stat), ") ")
	for _, field := range strings.Fields(afterName)[11:13] { // utime and stime
		ticks, err := strconv.Atoi(field)
		if err != nil {
			b.Fatal(err)
		}
		sum += time.Duration(ticks) * 10 * time.Millisecond
	}
	return sum
}

// instancesFile returns a file of settings with 1,000 instances, i0 to i999, of some services.
func instancesFile(b *testing.B, services int) string {
	b.Helper()
	var list []object
	for i := range 1000 {
		list = append(list, object{
			"id": fmt.Sprint("i", i), "name": fmt.Sprint("web", i%services), "port": 10000 + i,
			"check": object{"ttl": "1h", "status": "passing"},
		})
	}
	text, err := json.Marshal(object{"services": list})
	if err != nil {
		b.Fatal(err)
	}
	file := filepath.Join(b.TempDir(), "services.json")
	if err := os.WriteFile(file, text, 0o600); err != nil {
		b.Fatal(err)
	}
	return file
}

// BenchmarkOpenTabs measures the processor time of an agent for the result of a check on another
// member, among 5,000 instances: without a tab, and with five that show different views. It fails
// if the tabs more than double that time. Run it with -benchtime=1x.
func BenchmarkOpenTabs(b *testing.B) {
	for _, services := range []int{50, 1} {
		b.Run(fmt.Sprint("services=", services), func(b *testing.B) {
			var processes []*harness.Process
			args := []string{"-config-file=" + instancesFile(b, services)}
			agents := startWith(b, []string{"a", "b", "c", "d", "e"}, args, func(options []string) *harness.Process {
				processes = append(processes, background(b, nil, "gossip", options...))
				return processes[len(processes)-1]
			})
			eventually(b, func() error {
				view, err := harness.GetPath(b.Context(), agents[0].host+":8500", "/v1/gossip/view")
				if n := strings.Count(view, `"state":"serving"`); err == nil && n != 5000 {
					return fmt.Errorf("%d instances serve, want 5000", n)
				}
				return err
			})

			// Each instance fails and recovers only once, so that none counts as flapping.
			next := 0
			measure := func(changes int) float64 {
				before := processorTime(b, processes[0])
				tick := time.NewTicker(100 * time.Millisecond)
				defer tick.Stop()
				for range changes / 2 {
					for _, result := range []string{"fail", "pass"} {
						agents[1+next%4].put(b, fmt.Sprintf("agent/check/%s/service:i%d", result, next), "")
						<-tick.C
					}
					next++
				}
				return float64((processorTime(b, processes[0]) - before).Microseconds()) / float64(changes)
			}
			measure(100) // the work of the start ends
			without := measure(400)

			for view, text := range map[string]string{
				"": "5,000 instances", "members": "5 members", "services": "web0", "services/web0": "can get requests", "entries": "0 entries",
			} {
				open(b, agents[0].url()+"ui/#/"+view).sees("Live", text)
			}
			with := measure(400)

			b.ReportMetric(without, "cpu-µs/change")
			b.ReportMetric(with, "cpu-µs/change-with-tabs")
			b.ReportMetric(0, "ns/op")
			if with > 2*without {
				b.Errorf("a change costs %.0f µs with five tabs, and %.0f µs without", with, without)
			}
		})
	}
}
