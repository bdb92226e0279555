package journeys

import (
	"encoding/json"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"github.com/gossip/gossip/examples/tests/internal/hosts"
)

const viaHAProxy, viaNginx = "http://10.0.0.13/", "http://10.0.0.15/"

// serve replaces the web server of hosts by one that keeps connections and accepts POST.
func (c *cluster) serve(hosts ...string) {
	c.Helper()
	for _, host := range hosts {
		c.upload(host, filepath.Join(workDir, "traffic"), "/usr/local/bin/traffic")
		c.run(host, `sudo sed -i 's,^ExecStart=.*,ExecStart=traffic serve /srv,' /etc/systemd/system/web.service
			sudo systemctl daemon-reload; sudo systemctl restart web`)
	}
}

// request is a line of "traffic load".
type request struct {
	URL, Method   string
	Start, End    time.Time
	Server, Error string
	Body          string
	Closed        bool
	Key           string
	Stale         bool
}

func (r request) String() string {
	return fmt.Sprintf("%s %s at %s: %s%s after %.2f s",
		r.Method, r.URL, r.Start.Format("15:04:05.000"), r.Server, r.Error, r.End.Sub(r.Start).Seconds())
}

// failed reports whether the request has failed. lbsync/nginx.md states the one exception: a reload
// of nginx closes idle connections, and a client can send a request at that moment.
func (r request) failed() bool { return r.Error != "" && (!r.Closed || r.URL != viaNginx) }

type requests []request

func (list requests) where(keep func(request) bool) requests {
	return slices.DeleteFunc(slices.Clone(list), func(r request) bool { return !keep(r) })
}

func (list requests) to(url string) requests {
	return list.where(func(r request) bool { return r.URL == url })
}

func (list requests) after(t time.Time) requests {
	return list.where(func(r request) bool { return r.Start.After(t) })
}

// String returns the number of requests, and the first and the last.
func (list requests) String() string {
	if len(list) == 0 {
		return "no requests"
	}
	return fmt.Sprintf("%d requests, from\n%s\nto\n%s", len(list), list[0], list[len(list)-1])
}

func (c *cluster) noneFailed(list requests) {
	c.Helper()
	if failed := list.where(request.failed); len(failed) > 0 || len(list) == 0 {
		c.Errorf("of %d, these have failed: %s", len(list), failed)
	}
}

// load is the steady requests of clients on one host. Each request is returned once.
type load struct {
	c       *cluster
	stdin   io.Closer
	results chan request
}

func (c *cluster) startLoad(urls ...string) *load {
	c.Helper()
	return c.startLoadEvery(40*time.Millisecond, urls...)
}

// lightInterval still gives each of three hosts the 20 requests that a watch needs for a verdict.
const lightInterval = 125 * time.Millisecond

func (c *cluster) startLoadEvery(interval time.Duration, urls ...string) *load {
	c.Helper()
	return c.startLoadOn(outside, interval, urls...)
}

func (c *cluster) startLoadOn(host string, interval time.Duration, urls ...string) *load {
	c.Helper()
	args := append([]string{host, "traffic", "load", interval.String()}, urls...)
	return c.startLoadOf(hosts.Command(c.dir, "on", args...))
}

// startLoadOf starts a client that prints its results as "traffic load" does.
func (c *cluster) startLoadOf(cmd *exec.Cmd) *load {
	c.Helper()
	stdin, err := cmd.StdinPipe()
	check(c.T, err)
	stdout, err := cmd.StdoutPipe()
	check(c.T, err)
	check(c.T, cmd.Start())
	l := &load{c: c, stdin: stdin, results: make(chan request, 1<<15)}
	go func() {
		defer close(l.results)
		for in := json.NewDecoder(stdout); ; {
			var r request
			if in.Decode(&r) != nil {
				_ = cmd.Wait()
				return
			}
			l.results <- r
		}
	}()
	c.Cleanup(func() { l.stop() })
	c.noneFailed(l.until(time.Now()))
	return l
}

// until waits for the results of all requests that begin up to a time, and returns them.
func (l *load) until(t time.Time) (list requests) {
	l.c.Helper()
	for r := range l.results {
		if list = append(list, r); r.Start.After(t) {
			return list
		}
	}
	l.c.Fatal("the load has ended")
	return nil
}

// excuse takes the requests until now from the load, and logs those that have failed. The cause must
// be an outage that the step has made, and that gossip cannot prevent.
func (l *load) excuse(cause string) {
	l.c.Helper()
	if failed := l.until(time.Now()).where(request.failed); len(failed) > 0 {
		l.c.Logf("failed, because %s: %s", cause, failed)
	}
}

// stop ends the load, and returns the remaining requests.
func (l *load) stop() (list requests) {
	_ = l.stdin.Close()
	for r := range l.results {
		list = append(list, r)
	}
	return list
}
