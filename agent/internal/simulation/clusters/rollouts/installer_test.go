package rollouts

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/deploy/bundle"
	"github.com/gossip/gossip/agent/internal/deploy/install/protocol"
)

// installer stands in for root's part of a host. The fleet's mu protects it.
type installer struct {
	last   protocol.Order
	keys   []bundle.HostKey
	orders []string           // the purposes of the installs that were not skipped
	drift  api.DifferenceCode // until the next install
	always api.DifferenceCode
	// settings is a difference that each install but a rollback brings.
	settings  api.DifferenceCode
	downloads downloads
	refusal   string        // of each download without -force
	warns     []api.Drift   // until the next install, unless they have a remedy
	wait      protocol.Wait // during an install
	hangs     time.Duration // each install is stopped after this time, before any change
	services  []string      // besides web; deploy one at a time
	tagMoved  bool          // until the next install
	// tested has the digests that the last order has named. With lacksBuild, the host can pull none.
	tested     []string
	lacksBuild bool
	// amend changes each report of an install, unless it is nil.
	amend func(*protocol.Report)
}

// withInstallers is withDeploys with the handler of 'service init'.
func withInstallers(t *testing.T, hosts int, test func(*testing.T, *fleet)) {
	withFleet(t, 0, "", func(t *testing.T, f *fleet) {
		for range hosts {
			f.add(false, func(s *server) { s.root = new(installer) })
		}
		time.Sleep(5 * time.Second)
		f.job(0, "v1").succeeds()
		f.forget()
		for i := range hosts {
			f.change(i, func(s *server) { s.root.orders = nil })
		}
		test(t, f)
	})
}

func (f *fleet) handle(s *server, env []string, release string) error {
	if s.root == nil {
		return f.install(s, release)
	}
	o := protocol.Order{Release: release}
	if bundle.Is([]byte(release)) {
		claimed, _ := bundle.ParseHeader([]byte(release)) // Open fails, too
		h, _, err := bundle.Open([]byte(release), claimed.Service, f.keysOf(s)...)
		if err != nil {
			return err
		}
		release, o.Release, o.Files = h.Tag, h.Tag, h.ID().Files
	}
	for _, line := range env {
		switch variable, value, _ := strings.Cut(line, "="); variable {
		case protocol.EnvPurpose:
			o.Purpose = protocol.Purpose(value)
		case protocol.EnvRollout:
			o.Rollout = value
		case protocol.EnvAfterUndo:
			o.AfterUndo = value == "true"
		case protocol.EnvBuilds:
			o.Builds = protocol.Builds(value)
		case protocol.EnvAlone:
			o.Alone = value == "true"
		}
	}
	var pullErr error
	f.change(s.index, func(s *server) { pullErr = s.root.pull(o) })
	if pullErr != nil {
		return pullErr
	}
	o.Builds = ""
	o.Alone = false

	skip, hangs := false, time.Duration(0)
	f.change(s.index, func(s *server) {
		hangs = s.root.hangs
		if skip = o == s.root.last || o.Purpose == "" && release == s.root.last.Release && o.Files == s.root.last.Files; !skip {
			s.root.last, s.root.orders = protocol.Order{}, append(s.root.orders, string(o.Purpose))
		}
	})
	if skip {
		return nil
	}
	if hangs > 0 {
		time.Sleep(hangs)
		return errors.New("the install was stopped")
	}
	if err := f.install(s, release); err != nil {
		return err
	}
	f.change(s.index, func(s *server) {
		s.root.tagMoved = false
		s.root.warns = slices.DeleteFunc(slices.Clone(s.root.warns), api.Drift.Repairable)
		if s.root.last, s.root.drift = o, s.root.settings; o.Purpose == protocol.ForRollback {
			s.root.drift = ""
		}
	})
	return nil
}

func (f *fleet) keysOf(s *server) []bundle.HostKey {
	f.mu.Lock()
	defer f.mu.Unlock()
	return s.root.keys
}

// report gives each release whose name has "worker" one. That of "crashing-worker" exits every 15 s.
func (f *fleet) report(s *server) (r protocol.Report) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, key := range s.root.keys {
		r.Accepts = cmp.Or(r.Accepts, &api.Acceptance{AnyTag: s.root.last.Files == ""})
		r.Accepts.Keys = append(r.Accepts.Keys, key.ID())
	}
	if r.Order = s.root.last; r.Order.Release == "" {
		r.Wait = s.root.wait
		return r
	}
	r.Drift = s.root.warns
	r.Actions = []api.ServiceAction{{Name: "app", Action: "replace"}, {Name: "db", Action: "keep"}, {Name: "worker", Action: "replace"}}
	age := time.Since(s.started)
	r.Observed = &api.Observation{Release: s.release}
	r.Settling = s.release == "crashing-worker" || s.release == "worker" && age < 30*time.Second
	codes := []api.DifferenceCode{s.root.drift, s.root.always}
	if s.release == "crashing-worker" && age > 31*time.Second || s.release == "500-exits" {
		codes = append(codes, api.DifferenceCrashing)
	}
	for _, code := range codes {
		if code != "" {
			r.Observed.Differences = append(r.Observed.Differences, api.Difference{Code: code, Text: "the worker is " + string(code)})
		}
	}
	if r.Order.Purpose == protocol.ForRollback {
		r.Warnings = []string{"the files still have the change"}
	}
	if s.root.amend != nil {
		s.root.amend(&r)
	}
	return r
}

func (f *fleet) dialInstaller(s *server) func(context.Context, string) (net.Conn, error) {
	return func(context.Context, string) (net.Conn, error) {
		if s.root == nil {
			return nil, errors.New("no such socket")
		}
		own, theirs := net.Pipe()
		go f.serve(s, own)
		return theirs, nil
	}
}

func (f *fleet) serve(s *server, conn net.Conn) {
	defer conn.Close()
	var req struct {
		Log      bool
		Rollout  string
		Download *protocol.Order

		CompareTag string `json:"compare_tag"`
	}
	if json.NewDecoder(conn).Decode(&req) != nil {
		return
	}
	closed, out := make(chan struct{}), json.NewEncoder(conn)
	go func() {
		_, _ = io.Copy(io.Discard, conn)
		close(closed)
	}()
	f.mu.Lock()
	refusal := s.root.refusal
	moved := s.root.tagMoved
	f.mu.Unlock()
	if req.CompareTag != "" {
		time.Sleep(time.Second) // longer than an agent waits for an answer
		_ = out.Encode(protocol.Answer{TagMoved: moved})
		return
	}
	if req.Download != nil && refusal != "" && !req.Download.Force {
		_ = out.Encode(protocol.Answer{Error: refusal, Refused: true})
		return
	}
	if req.Download != nil {
		_ = out.Encode(f.serveDownload(s, closed))
		return
	}
	if req.Log {
		log, keys := "log of "+req.Rollout, f.keysOf(s)
		if keys != nil {
			log = keys[0].SealOutput(log)
		}
		_ = out.Encode(map[string]any{"log": log, "encrypted": keys != nil})
		return
	}
	for sent := (*protocol.Report)(nil); ; {
		if r := f.report(s); !reflect.DeepEqual(sent, &r) {
			sent, _ = &r, out.Encode(r)
		}
		select {
		case <-closed:
			return
		case <-time.After(200 * time.Millisecond):
		}
	}
}

// ordered checks the purposes of the installs, as "PURPOSE,PURPOSE" for each host.
func (f *fleet) ordered(want ...string) {
	f.t.Helper()
	f.mu.Lock()
	defer f.mu.Unlock()
	for i, s := range f.hosts[:len(want)] {
		if got := strings.Join(s.root.orders, ","); got != want[i] {
			f.t.Errorf("%s has installed for %q, want %q", name(i), got, want[i])
		}
		s.root.orders = nil
	}
}
