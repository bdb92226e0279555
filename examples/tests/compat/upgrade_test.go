package compat

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// TestRollingUpgrade changes one host at a time from a release to the tree, back, and up again.
// The agents have default settings but for their addresses, seeds, cluster name and key.
//
// Each identity runs with one order of the hosts. The build tag long adds the other order.
func TestRollingUpgrade(t *testing.T) {
	t.Parallel()
	const seedsFirst, seedsLast = "seeds first", "seeds last"
	for _, c := range []struct {
		name, order string
		identity    object
	}{
		{"plain", seedsFirst, nil},
		{"name", seedsLast, object{"cluster": "prod"}},
		{"key", seedsLast, object{"encrypt_key": newKey()}},
		{"name and key", seedsFirst, object{"cluster": "prod", "encrypt_key": newKey()}},
	} {
		orders := []string{c.order}
		if long {
			orders = []string{seedsFirst, seedsLast}
		}

		for _, release := range releases {
			for _, order := range orders {
				parallel(t, release.name+","+c.name+","+order, func(t *testing.T) {
					newFleet(t, release, c.identity).upgradeInTurn(release, order == seedsLast)
				})
			}
		}
	}
}

// upgradeInTurn changes the hosts from a release to the tree, back, and up again.
func (f *fleet) upgradeInTurn(release *build, seedsLast bool) {
	order := slices.Clone(f.hosts)
	if seedsLast {
		slices.Reverse(order)
	}

	steps := []*build{tree, release}
	// A release without entries cannot send the newest ones to an upgraded host.
	if release.has(f.t, "kv") {
		steps = append(steps, tree)
	}
	for _, b := range steps {
		for _, h := range order {
			f.change(h, b)
		}
	}
}

// fleet is a cluster with the entries that it must have.
type fleet struct {
	t       *testing.T
	hosts   []*host
	entries map[string]string
	writes  int
}

// keyPrefix begins all keys of a fleet.
const keyPrefix = "fleet/"

// newFleet starts three hosts, of which the first two are the seeds.
func newFleet(t *testing.T, b *build, identity object) *fleet {
	var hosts []*host
	settings := merge(object{"keyring_file": nil, "tags_file": nil, "event_handlers": nil}, nil, identity)
	for _, name := range []string{"n1", "n2", "n3"} {
		hosts = append(hosts, &host{t: t, name: name, ip: newIP(), dir: tempDir(t), settings: settings})
	}
	settings["retry_join"] = []string{hosts[0].bind(), hosts[1].bind()}
	for _, h := range hosts {
		h.start(b)
	}
	return fleetOf(t, hosts...)
}

// fleetOf waits until the running hosts are one cluster, and writes through each.
func fleetOf(t *testing.T, hosts ...*host) *fleet {
	f := &fleet{t: t, hosts: hosts, entries: map[string]string{}}
	f.check()
	for _, h := range f.stores() {
		f.write(h)
	}
	f.check()
	return f
}

// stores returns the hosts whose build has entries.
func (f *fleet) stores() []*host {
	return slices.DeleteFunc(slices.Clone(f.hosts), func(h *host) bool { return !h.build.has(f.t, "kv") })
}

// write adds two entries, replaces one, and deletes one of the previous call. It does not retry: a
// host that is ready must accept writes.
func (f *fleet) write(h *host) {
	f.t.Helper()
	key := func(kind string) string { return fmt.Sprint(keyPrefix, kind, f.writes) }
	if f.writes > 0 {
		h.cli("kv", "rm", key("deleted")).ok(f.t)
		delete(f.entries, key("deleted"))
	}
	f.writes++
	for _, key := range []string{key("kept"), key("deleted"), keyPrefix + "replaced"} {
		f.entries[key] = fmt.Sprint("write ", f.writes, " by ", h.name)
		h.cli("kv", "put", key, f.entries[key]).ok(f.t)
	}
	f.awaitEntries(slices.DeleteFunc(f.stores(), func(h *host) bool { return h.process == nil }))
}

// change restarts a host with a build. Another host writes while it is down.
func (f *fleet) change(h *host, b *build) {
	f.t.Logf("%s changes to %s", h.name, b.name)
	h.stop()
	h.process = nil
	if others := slices.DeleteFunc(f.stores(), func(other *host) bool { return other == h }); len(others) > 0 {
		f.write(others[f.writes%len(others)])
	}
	h.start(b)
	f.check()
	if b.has(f.t, "kv") {
		f.write(h)
	}
	f.requireNothingSetAside()
}

// check waits until all hosts are members, are ready, and have exactly the entries.
func (f *fleet) check() {
	f.t.Helper()
	var addresses []string
	for _, h := range f.hosts {
		addresses = append(addresses, h.bind())
	}
	for _, h := range f.hosts {
		h.await("members -status=alive", addresses...)
		if h.build.has(f.t, "-http-addr") {
			h.awaitReady()
		}
	}
	f.awaitEntries(f.stores())
}

func (f *fleet) awaitEntries(hosts []*host) {
	f.t.Helper()
	for _, h := range hosts {
		eventually(f.t, func() error {
			r := h.cli("kv", "export", keyPrefix)
			if err := r.shows(); err != nil {
				return fmt.Errorf("%s: %w", h.name, err)
			}
			got := map[string]string{}
			for _, e := range decode[[]struct {
				Key   string
				Value []byte
			}](f.t, r.stdout) {
				got[e.Key] = string(e.Value)
			}
			if !maps.Equal(got, f.entries) {
				return fmt.Errorf("%s has the entries %v, want %v", h.name, got, f.entries)
			}
			return nil
		})
	}
}

// requireNothingSetAside also reads the files, so that it finds entries under any name.
func (f *fleet) requireNothingSetAside() {
	f.t.Helper()
	for _, h := range f.hosts {
		must(f.t, filepath.WalkDir(h.dir+"/data", func(path string, file fs.DirEntry, err error) error {
			var content []byte
			if err == nil && file.Type().IsRegular() && file.Name() != "kv.db" {
				content, err = os.ReadFile(path)
			}
			switch {
			case errors.Is(err, fs.ErrNotExist): // a temporary file, or a release without data_dir
				return nil
			case err == nil && (strings.HasPrefix(file.Name(), "entries-") || strings.Contains(string(content), keyPrefix)):
				return fmt.Errorf("%s has set entries aside in %s", h.name, path)
			}
			return err
		}))
	}
}
