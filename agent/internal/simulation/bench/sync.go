//go:build linux

package bench

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"
)

const consulTemplate = "consul-template"

// The external instances of testSync, and how many of each service fail together.
const syncServices, syncInstances, syncFailures = 100, 50, 5

// syncedFleet is one agent with external instances, and an HAProxy that a program keeps in sync.
type syncedFleet struct {
	*webCluster
	lb *balancer
}

// testSync compares gossip-lbsync with consul-template, for the same agent and HAProxy.
func (b *bench) testSync() error {
	web, err := b.startWeb(b.gossip(agentKind{plain: true, http: true}), 1)
	if err != nil {
		return err
	}
	defer web.stop()
	defer web.client.CloseIdleConnections()
	f := &syncedFleet{webCluster: web}

	used, err := web.cpuDuring(func() error { return f.setFirst(syncInstances, "passing") })
	if err != nil {
		return err
	}
	b.add("CPU time of the agent to register all instances", "s", noTarget, used.Seconds())

	if f.lb, err = web.startBalancerWith(0, syncServices, "", ""); f.lb == nil {
		return err // nil if HAProxy is not installed
	}
	defer f.lb.stop()
	if err := f.measure(gossip); err != nil {
		return err
	}

	// The peer is left out here: HAProxy ignores a signal during a reload, and so can miss the last one.
	err = errors.Join(
		f.changeMany("500 instances become critical", "critical", syncInstances-syncFailures),
		f.changeMany("they return", "passing", syncInstances),
	)
	if err != nil || !b.set.peers {
		return err
	}

	path := b.installed(consulTemplate, "-version")
	if path == "" {
		return nil
	}
	if err := f.switchToTemplate(path); err != nil {
		return err
	}
	return f.measure(consulTemplate)
}

func externalName(service, number int) string {
	return fmt.Sprintf("%s-%d", serviceName(service), number)
}

// setStatus registers an external instance with the status of its check.
func (f *syncedFleet) setStatus(service, number int, status string) error {
	const format = `{"Node": %q, "Address": "10.100.%d.%d", "Service": {"Service": %[4]q, "Port": 80},
		"Check": {"CheckID": "up", "Name": "up", "ServiceID": %[4]q, "Status": %q}}`
	body := fmt.Sprintf(format, externalName(service, number), service, 1+number, serviceName(service), status)
	_, _, err := f.call(0, http.MethodPut, "catalog/register", body)
	return err
}

// setFirst sets the status of the first n instances of each service.
func (f *syncedFleet) setFirst(n int, status string) error {
	for service := range syncServices {
		for number := range n {
			if err := f.setStatus(service, number, status); err != nil {
				return err
			}
		}
	}
	return nil
}

// switchToTemplate replaces gossip-lbsync by consul-template, which checks each file and reloads HAProxy.
func (f *syncedFleet) switchToTemplate(path string) error {
	var template strings.Builder
	for service := range syncServices {
		fmt.Fprintf(&template, "backend %s\n{{ range service %[1]q }}  server {{ .Node }} {{ .Address }}:{{ .Port }}\n{{ end }}\n",
			serviceName(service))
	}
	dir := filepath.Dir(f.lb.socket)
	if err := os.WriteFile(filepath.Join(dir, "backend.tpl"), []byte(template.String()), 0o600); err != nil {
		return err
	}

	haproxy := f.lb.processes[0]
	lbsync := f.lb.processes[1]
	f.lb.processes = f.lb.processes[:1]
	if err := errors.Join(lbsync.Process.Signal(syscall.SIGTERM), lbsync.Wait()); err != nil {
		return err
	}

	reload := fmt.Sprintf("%s -c -q -f haproxy.cfg -f backend.cfg && kill -USR2 %d", haproxy.Path, haproxy.Process.Pid)
	cmd := exec.CommandContext(f.ctx, path, "-consul-addr", f.clientAddr(0, httpPort).String(), //nolint:gosec // in PATH
		"-kill-signal", "SIGTERM", "-template", "backend.tpl:backend.cfg:"+reload)
	cmd.Dir = dir
	if err := cmd.Start(); err != nil {
		return err
	}
	f.lb.processes = append(f.lb.processes, cmd)
	return nil
}

// measure adds the column of the program that now updates HAProxy.
func (f *syncedFleet) measure(program string) error {
	if err := f.awaitAll(syncInstances); err != nil {
		return err
	}
	f.sleep(10 * time.Second)

	before := f.allCPU()
	f.sleep(f.set.idle)
	f.put(program, "at rest: share of a core", "%", atMost(4), 100*(f.allCPU()-before).Seconds()/f.set.idle.Seconds())

	const changes, interval = 10, 3 * time.Second
	before = f.allCPU()
	for service := range changes {
		began := time.Now()
		if err := errors.Join(f.setStatus(service, 0, "critical"), f.awaitServing(service, syncInstances-1)); err != nil {
			return err
		}
		f.put(program, "a critical instance gets no more requests", "ms", relative(0.5, consulTemplate), ms(time.Since(began)))
		f.sleep(interval - time.Since(began))
	}
	f.put(program, "CPU time for 3 s with one such change", "ms", relative(0.5, consulTemplate),
		ms(f.allCPU()-before)/changes)
	return nil
}

// changeMany times a change of some instances of each service, from the first registration.
func (f *syncedFleet) changeMany(what, status string, serving int) error {
	began := time.Now()
	if err := errors.Join(f.setFirst(syncFailures, status), f.awaitAll(serving)); err != nil {
		return err
	}
	f.add(what+", until HAProxy has followed", "s", noTarget, time.Since(began).Seconds())
	f.sleep(3 * time.Second)
	return nil
}

func (f *syncedFleet) awaitAll(serving int) error {
	for service := range syncServices {
		if err := f.awaitServing(service, serving); err != nil {
			return err
		}
	}
	return nil
}

// awaitServing waits until so many servers of a service get new requests.
func (f *syncedFleet) awaitServing(service, want int) error {
	for began := time.Now(); ; f.sleep(10 * time.Millisecond) {
		text, err := f.lb.ask(f.ctx, "show servers state "+serviceName(service))
		got := countServing(text)
		if err == nil && got == want {
			return nil
		}
		if time.Since(began) > stepTimeout || f.ctx.Err() != nil {
			return errors.Join(err, fmt.Errorf("%d servers of %s get requests, not %d", got, serviceName(service), want))
		}
	}
}

// countServing counts the rows of "show servers state" that are running, enabled, and have a weight.
func countServing(table string) (n int) {
	const operation, admin, weight = 5, 6, 7 // columns
	for line := range strings.Lines(table) {
		row := strings.Fields(line)
		if len(row) > weight && row[operation] == "2" && row[admin] == "0" && row[weight] != "0" {
			n++
		}
	}
	return n
}

// allCPU returns the processor time of the agent, HAProxy, and the program between them.
func (f *syncedFleet) allCPU() time.Duration {
	sum := familyCPU(strconv.Itoa(f.agents[0].cmd.Process.Pid))
	for _, p := range f.lb.processes {
		sum += familyCPU(strconv.Itoa(p.Process.Pid))
	}
	return sum
}

// familyCPU returns the processor time of a process and its descendants, with those that have ended.
func familyCPU(pid string) (sum time.Duration) {
	const (
		tick       = 10 * time.Millisecond
		first, end = 11, 15 // from utime to cstime, after the name of the program
	)
	stat, _ := os.ReadFile(filepath.Join("/proc", pid, "stat")) //nolint:gosec // empty if the process has ended
	fields := strings.Fields(string(stat[strings.LastIndexByte(string(stat), ')')+1:]))
	if len(fields) < end {
		return 0
	}
	for _, field := range fields[first:end] {
		ticks, _ := strconv.Atoi(field)
		sum += time.Duration(ticks) * tick
	}

	lists, _ := filepath.Glob(filepath.Join("/proc", pid, "task/*/children"))
	for _, list := range lists {
		children, _ := os.ReadFile(list) //nolint:gosec // in /proc
		for child := range strings.FieldsSeq(string(children)) {
			sum += familyCPU(child)
		}
	}
	return sum
}
