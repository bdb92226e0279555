package main

import (
	"fmt"
	"net"
	"net/http"
	"strconv"
	"sync"
	"time"
)

const (
	// managerAddr has the service manager of a host, and the checks that are not those of web.
	managerAddr = "127.0.0.1:9000"
	// startTime is how long a web server refuses connections when it restarts.
	startTime = time.Second
	// lifeTime is how long a release that breaks later works. It is shorter than a watch.
	lifeTime = 6 * time.Second
)

// flaw is what is wrong with a release.
type flaw string

const (
	sound       flaw = "works"
	dead        flaw = "fails its check and all requests"
	stalled     flaw = "fails the second check of web"
	fillsDisk   flaw = "makes the check of the node worse"
	breaksLater flaw = "breaks after 6 s"
	breaksInUse flaw = "breaks at its first request"
	breaksNext  flaw = "breaks on a host when the next one starts it"
	failsHalf   flaw = "passes its checks and fails half of the requests"
	dropsPosts  flaw = "passes its checks and closes the connection at each seventh request"
)

// release is a version of the web server.
type release struct {
	name     string
	flaw     flaw
	worksOn  *host // in spite of its flaw
	download time.Duration
}

// apps are the web servers of a fleet with deploys. They run in the process of the drill, which
// costs little, and gives the oracle the exact time of each restart.
type apps struct {
	sync.Mutex // guards the fields, and those of each app
	releases   map[string]*release
	all        []*app
	live       bool // before, a handler has nothing to restart
	primary    *host
}

// app is the web server of a host, with its service manager.
type app struct {
	host       *host
	restarting sync.Mutex // a service manager runs one job at a time

	release  *release
	flaw     flaw // of the release on this host
	broken   bool
	server   *http.Server
	starts   int
	requests int
	handling *release // by the last handler
}

// newRelease returns the next version.
func (d *drill) newRelease(f flaw) *release {
	d.apps.Lock()
	defer d.apps.Unlock()
	r := &release{name: fmt.Sprint("v", len(d.apps.releases)+1), flaw: f}
	if d.fleet.slowHandler {
		r.download = 4 * time.Second
	}
	d.apps.releases[r.name] = r
	d.step(nil, "# the release %s %s", r.name, f)
	return r
}

func (r *release) flawOn(h *host) flaw {
	if r.worksOn == h {
		return sound
	}
	return r.flaw
}

// locked returns a value that depends on the state of the web servers.
func locked[T any](d *drill, f func() T) T {
	d.apps.Lock()
	defer d.apps.Unlock()
	return f()
}

func (d *drill) change(f func()) {
	d.apps.Lock()
	defer d.apps.Unlock()
	f()
}

func (d *drill) serve(h *host, addr string, handler http.Handler) *http.Server {
	var listener net.Listener
	d.must(h.ns.do(func() (err error) {
		listener, err = net.Listen("tcp", addr)
		return err
	}))
	server := &http.Server{Handler: handler}
	go func() { _ = server.Serve(listener) }()
	return server
}

// check answers a health check with the status that f returns.
func (d *drill) check(f func() int) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(locked(d, f)) }
}

func statusOf(healthy bool) int {
	if healthy {
		return http.StatusOK
	}
	return http.StatusInternalServerError
}

// bootApp starts the service manager of a host, and the release of its image.
func (d *drill) bootApp(h *host) {
	a := &app{host: h}
	h.app = a
	d.change(func() { d.apps.all = append(d.apps.all, a) })
	d.oracle.Runs(h.id, d.original.name, d.hasHandler(h))
	d.startApp(a, d.original)

	mux := http.NewServeMux()
	mux.Handle("/api", d.check(func() int { return http.StatusOK }))
	mux.Handle("/role", d.check(func() int { return statusOf(d.apps.primary == h) }))
	mux.Handle("/disk", d.check(func() int {
		levels := []int{http.StatusOK, http.StatusTooManyRequests, http.StatusInternalServerError}
		if d.fleet.nodeWarns {
			levels = levels[1:]
		}
		if a.flaw == fillsDisk {
			return levels[1]
		}
		return levels[0]
	}))
	mux.HandleFunc("/deleted", func(http.ResponseWriter, *http.Request) {
		d.step(h, "# the handler runs for a deletion")
		d.judge(d.oracle.Uninstalling(h.id))
	})
	for path, action := range map[string]func(*app, *release){"/download/": d.download, "/restart/": d.restartApp} {
		mux.HandleFunc(path+"{release}", func(w http.ResponseWriter, req *http.Request) {
			if r := locked(d, func() *release { return d.apps.releases[req.PathValue("release")] }); r != nil {
				action(a, r)
			} else {
				http.NotFound(w, req)
			}
		})
	}
	d.serve(h, managerAddr, mux)
}

func (d *drill) download(a *app, r *release) {
	if d.fleet.way.usesKey() {
		d.judge(d.oracle.Installing(a.host.id, r.name))
	}
	if locked(d, func() bool { a.handling = r; return d.apps.live }) {
		d.step(a.host, "# the handler installs %s", r.name)
		time.Sleep(r.download)
	}
}

// restartApp cuts all requests in progress, and starts a release. As with systemctl, the job
// continues if the handler is killed.
func (d *drill) restartApp(a *app, r *release) {
	a.restarting.Lock()
	defer a.restarting.Unlock()
	h := a.host
	if !locked(d, func() bool { return d.apps.live }) {
		d.oracle.Restarted(h.id, r.name, time.Now())
		return
	}
	d.step(h, "# the web server restarts with %s", r.name)
	d.judge(d.oracle.Restarting(h.id, r.name, r.flawOn(h) != sound))
	if d.fleet.newID {
		_, _, _ = h.ns.send(http.MethodPut, httpAddr, "/v1/agent/service/deregister/"+d.instanceID(h), "") // the agent may be down
	}
	d.change(func() {
		_ = a.server.Close()
		for _, other := range without(d.apps.all, a) {
			if other.release == r && r.flaw == breaksNext {
				d.breakApp(other)
			}
		}
	})
	time.Sleep(startTime)
	d.oracle.Restarted(h.id, r.name, time.Now())
	d.startApp(a, r)
	d.register(h)
}

func (d *drill) startApp(a *app, r *release) {
	d.apps.Lock()
	defer d.apps.Unlock()
	a.starts++
	a.release, a.flaw = r, r.flawOn(a.host)
	a.broken = a.flaw == dead
	// A check that only warns leaves the instance in traffic, unless the failure is undone.
	if a.flaw == failsHalf || a.flaw == dropsPosts || a.broken && d.fleet.checkWarns && !d.fleet.undoes() {
		d.oracle.ReleaseBroke(a.host.id, time.Now())
	}
	if start := a.starts; a.flaw == breaksLater {
		time.AfterFunc(lifeTime, func() {
			d.change(func() {
				if a.starts == start {
					d.breakApp(a)
				}
			})
		})
	}
	mux := http.NewServeMux()
	mux.Handle("/health", d.check(func() int {
		healthy := !a.broken
		if !healthy && d.fleet.checkWarns {
			return http.StatusTooManyRequests
		}
		return statusOf(healthy)
	}))
	mux.Handle("/queue", d.check(func() int { return statusOf(a.flaw != stalled) }))
	mux.HandleFunc("/work/{seconds}", func(w http.ResponseWriter, req *http.Request) {
		if !locked(d, func() bool { return d.accepts(a) }) {
			http.Error(w, a.host.id, http.StatusInternalServerError)
			return
		}
		if locked(d, func() bool { return a.flaw == dropsPosts && a.requests%7 == 0 }) {
			panic(http.ErrAbortHandler)
		}
		seconds, _ := strconv.Atoi(req.PathValue("seconds"))
		time.Sleep(time.Duration(seconds) * time.Second)
		fmt.Fprint(w, a.host.id)
	})
	a.server = d.serve(a.host, ":8080", mux)
}

// accepts reports whether a request of a user succeeds. The caller holds d.apps.
func (d *drill) accepts(a *app) bool {
	a.requests++
	if a.flaw == breaksInUse {
		d.breakApp(a)
	}
	return !a.broken && (a.flaw != failsHalf || a.requests%2 == 0)
}

// breakApp lets a web server fail until it restarts. The caller holds d.apps.
func (d *drill) breakApp(a *app) {
	if !a.broken {
		a.broken = true
		d.step(a.host, "# %s breaks", a.release.name)
		d.oracle.ReleaseBroke(a.host.id, time.Now())
	}
}

// firstHost returns a host whose web server matches, or nil.
func (d *drill) firstHost(match func(*app) bool) *host {
	d.apps.Lock()
	defer d.apps.Unlock()
	for _, a := range d.apps.all {
		if match(a) {
			return a.host
		}
	}
	return nil
}
