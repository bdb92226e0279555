package journeys

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// These are the oracles of the routine work. None of them asks gossip.

const (
	byName    = "http://web.service.gossip:8080/?close"
	cacheKeys = 61 // as in the program traffic
)

func cacheURL(host string) string { return "memcache://" + host + ":22121" }

// served is what the clients of a service must get.
type served struct {
	frontend string // the URL after the name of a load balancer's host
	hosts    []string
	replaced map[string]time.Time // when the deploy after each earlier release has ended
	release  string
}

func (s *served) url(host string) string { return "http://" + host + s.frontend }

// change calls deploy with a new release.
func (s *served) change(deploy func(release string)) {
	next := fmt.Sprint("v", len(s.replaced)+1)
	deploy(next)
	s.replaced[s.release], s.release = time.Now(), next
}

func (s *served) outdated(q request) bool {
	return q.Error == "" && q.Body != s.release && q.Start.After(s.replaced[q.Body])
}

// services returns the service behind each URL of the clients.
func (r *routine) services() map[string]*served {
	services := map[string]*served{byName: &r.web}
	for _, host := range routineEdges {
		services[r.web.url(host)], services[r.site.url(host)] = &r.web, &r.site
	}
	return services
}

// An excuse reports whether a request may fail. Nothing excuses an outdated answer.
type excuse func(request) bool

func nothing(request) bool { return false }

// absent excuses the keys of a host that is off, and connections to it. A load balancer that answers
// must not answer with an error.
func (r *routine) absent(host string) excuse {
	return func(q request) bool {
		return slices.Contains(r.keys[host], q.Key) || strings.Contains(q.URL, "//"+host+":") && !strings.HasPrefix(q.Error, "status")
	}
}

// startCalls starts a client that calls web by its name. It outlasts the present step.
func (r *routine) startCalls(host string) {
	whole := *r.cluster
	whole.T = r.whole
	r.clients[host] = whole.startLoadOn(host, 2*lightInterval, byName)
	r.clients[host].c = r.cluster
}

// withoutCalls stops the client on a host for its reboot. The first call after the boot must work.
func (r *routine) withoutCalls(host string, reboot func()) {
	r.Helper()
	client := r.clients[host]
	if client == nil {
		reboot()
		return
	}
	r.judge(client.stop(), nothing)
	reboot()
	r.startCalls(host)
}

// results returns the requests of all clients up to a time.
func (r *routine) results(until time.Time) (list requests) {
	r.Helper()
	for _, client := range r.clients {
		list = append(list, client.until(until)...)
	}
	return list
}

func (r *routine) judge(list requests, excused excuse) {
	r.Helper()
	services, faults := r.services(), map[string]requests{}
	for _, q := range list {
		var fault string
		switch s := services[q.URL]; {
		case q.Stale:
			fault = "a stale value"
		case s != nil && s.outdated(q):
			fault = "the release " + q.Body
		case q.Error != "" && !excused(q):
			fault = "an error"
		default:
			continue
		}
		fault = q.URL + " has returned " + fault
		faults[fault] = append(faults[fault], q)
	}
	for fault, list := range faults {
		r.Errorf("%s for %s", fault, list)
	}
}

// settle judges all requests until the clients get answers from exactly the right hosts, and each
// cache has its keys. It returns these requests.
func (r *routine) settle(excused excuse) (all requests) {
	r.Helper()
	defer func() { r.judge(all, excused) }()
	r.notices(time.Now(), func() error {
		since := time.Now()
		all = append(all, r.results(since.Add(2*time.Second))...)
		if err := r.complete(all.after(since)); err != nil {
			return err
		}
		return r.keysInPlace()
	})
	return all
}

func (r *routine) complete(list requests) error {
	if failed := list.where(func(q request) bool { return q.Error != "" }); len(failed) > 0 {
		return fmt.Errorf("these still fail: %s", failed)
	}
	for url, s := range r.services() {
		servers := map[string]bool{}
		for _, q := range list.to(url) {
			servers[q.Server] = true
		}
		if got := slices.Sorted(maps.Keys(servers)); !slices.Equal(got, slices.Sorted(slices.Values(s.hosts))) {
			return fmt.Errorf("%s uses %q, want %q", url, got, s.hosts)
		}
	}
	return nil
}

// storedKeys asks a memcached directly.
func (r *routine) storedKeys(host string) []string {
	r.Helper()
	return strings.Fields(r.run(host, fmt.Sprintf(`exec 3<>/dev/tcp/127.0.0.1/11211
		printf 'get %%s\r\nquit\r\n' "$(echo {0..%d}-key)" >&3; awk '/^VALUE/ {print $2}' <&3`, cacheKeys-1)))
}

func (r *routine) learnKeys() {
	r.Helper()
	r.notices(time.Now(), func() error {
		total := 0
		for _, host := range r.caches {
			if r.keys[host] = r.storedKeys(host); len(r.keys[host]) == 0 {
				return errors.New(host + " has no keys")
			}
			total += len(r.keys[host])
		}
		if total != cacheKeys {
			return fmt.Errorf("each key should be on one cache: %q", r.keys)
		}
		return nil
	})
}

// keysInPlace also finds a key that has moved and returned, because it leaves a copy.
func (r *routine) keysInPlace() error {
	r.Helper()
	for _, host := range r.caches {
		stored := r.storedKeys(host)
		moved := slices.DeleteFunc(slices.Clone(stored), func(key string) bool { return slices.Contains(r.keys[host], key) })
		if len(moved) > 0 {
			r.Errorf("these keys have moved to %s: %q", host, moved)
		}
		if len(stored)-len(moved) < len(r.keys[host]) {
			return fmt.Errorf("%s has the keys %q, want %q", host, stored, r.keys[host])
		}
	}
	return nil
}

// keepsProxies returns a function that fails the test if twemproxy has restarted, except on one host.
func (r *routine) keepsProxies(except string) func() {
	r.Helper()
	return r.unchanged("systemctl show -p Id -p InvocationID nutcracker", without(routineEdges, except)...)
}

// serversOfWeb asks HAProxy, which also lists servers that get no requests.
const serversOfWeb = `sudo python3 -c '
import socket
s = socket.socket(socket.AF_UNIX); s.connect("/run/haproxy/admin.sock"); s.send(b"show servers state web\n")
print(sorted(line.split()[3] for line in s.makefile() if " web " in line))'`
