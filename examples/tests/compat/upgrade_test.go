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

// identities are the ways in which a cluster without an invitation can know its members.
var identities = []struct {
	name     string
	settings object
}{
	{"plain", nil},
	{"name", object{"cluster": "prod"}},
	{"name and key", object{"cluster": "prod", "encrypt_key": newKey()}},
	{"key", object{"encrypt_key": newKey()}},
}

// TestRollingUpgrade changes one host at a time from the last release to the tree, back, and up
// again. The agents have default settings but for their addresses, seeds, cluster name and key.
//
// Each identity runs with one order of the hosts. The build tag long adds the other order.
func TestRollingUpgrade(t *testing.T) { tryRollingUpgrades(t, "seeds first", "seeds last") }

// tryRollingUpgrades gives the orders to the identities in turn.
func tryRollingUpgrades(t *testing.T, orders ...string) {
	t.Parallel()
	for i, identity := range identities {
		order := orders[i%len(orders)]
		parallel(t, identity.name+","+order, func(t *testing.T) {
			f := newFleet(t, previous, identity.settings)
			hosts := slices.Clone(f.hosts)
			if order == "seeds last" {
				slices.Reverse(hosts)
			}
			for _, b := range []*build{tree, previous, tree} {
				for _, h := range hosts {
					f.change(h, b)
				}
			}
		})
	}
}

// storedClusters stops all agents, and starts them with the other build. They must take their
// stores for those of one cluster.
func storedClusters(t *testing.T, writer, reader *build) {
	for _, identity := range identities {
		parallel(t, identity.name, func(t *testing.T) {
			l := written(t, writer, func() leftover { return newFleet(t, writer, identity.settings).leftover() })

			f := notedFleet(t, l, l.hosts...)
			changeAll(reader, f.hosts...)
			f.check()
			f.write(f.hosts[2])
			f.requireNothingSetAside()
		})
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
	for _, h := range f.hosts {
		f.write(h)
	}
	f.check()
	return f
}

func (f *fleet) leftover() leftover {
	return leftover{hosts: f.hosts, notes: object{"entries": f.entries, "writes": f.writes}}
}

// notedFleet is the reverse of fleet.leftover.
func notedFleet(t *testing.T, l leftover, hosts ...*host) *fleet {
	return &fleet{t, hosts, noted[map[string]string](t, l, "entries"), noted[int](t, l, "writes")}
}

func (f *fleet) running() []*host {
	return slices.DeleteFunc(slices.Clone(f.hosts), func(h *host) bool { return h.process == nil })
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
	f.awaitEntries(f.running())
}

// change restarts a host with a build. Another host writes while it is down.
func (f *fleet) change(h *host, b *build) {
	f.t.Logf("%s changes to %s", h.name, b.name)
	h.stop()
	h.process = nil
	others := f.running()
	f.write(others[f.writes%len(others)])
	h.start(b)
	f.check()
	f.write(h)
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
		h.awaitReady()
	}
	f.awaitEntries(f.hosts)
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
			case errors.Is(err, fs.ErrNotExist): // a temporary file
				return nil
			case err == nil && (strings.HasPrefix(file.Name(), "entries-") || strings.Contains(string(content), keyPrefix)):
				return fmt.Errorf("%s has set entries aside in %s", h.name, path)
			}
			return err
		}))
	}
}
