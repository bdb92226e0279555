package haproxy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/x/safefile"
	"github.com/gossip/gossip/lbsync/internal/adapter"
	"github.com/gossip/gossip/lbsync/internal/haproxy/cli"
	"github.com/gossip/gossip/lbsync/internal/haproxy/plan"
	"github.com/gossip/gossip/lbsync/internal/reload"
)

// This file keeps the map from routes to backends, as a file and in the running process. The rules
// that use it are in lbsync/internal/setup/haproxy_routes.go.

// EmptyMap is a map without routes.
const EmptyMap = "# Managed by gossip-lbsync. What is changed here by hand is lost.\n"

const (
	// firstCheckTime limits the wait for the first health check of a new route or owner.
	firstCheckTime  = 5 * time.Second
	firstCheckRetry = 250 * time.Millisecond
)

// liveMap is the map in the running process, as last read.
type liveMap struct {
	path     string            // by which HAProxy knows it; empty if no rule uses it
	backends map[string]string // by key; nil if it must be read
}

// mapEntries returns the backends by key. A key ends with a slash, so that /api does not match /apix.
func mapEntries(routes map[string]string) map[string]string {
	entries := make(map[string]string, len(routes))
	for name, backend := range routes {
		entries[name+"/"] = backend
	}
	return entries
}

// longestFirst returns the keys in an order in which each precedes its prefixes.
func longestFirst(entries map[string]string) []string {
	keys := slices.Sorted(maps.Keys(entries))
	slices.Reverse(keys)
	return keys
}

func (a *Adapter) hasRoutes() bool { return a.cfg.HAProxy.Routes != nil }

func (a *Adapter) renderMap() []byte {
	text := []byte(EmptyMap)
	for _, key := range longestFirst(a.wantedMap) {
		text = fmt.Appendf(text, "%s %s\n", key, a.wantedMap[key])
	}
	return text
}

// provideMap writes the map if it is missing, because the check of the main file would fail for ever.
// candidate is the path of the file to check.
func (a *Adapter) provideMap(candidate string) error {
	if !a.hasRoutes() {
		return nil
	}
	f := a.cfg.Files[1]
	willBeInstalled := filepath.Dir(candidate) == filepath.Dir(f.Dest)
	if _, err := os.Stat(f.Dest); !errors.Is(err, fs.ErrNotExist) || !willBeInstalled {
		return nil
	}
	// Package atomicfile would take the new map, which waits beside it, for a leftover.
	return safefile.Create(f.Dest, a.renderMap(), cmp.Or(f.Mode, 0o644))
}

// readMap reads the map of the running process, unless it was last seen as it should be.
func (a *Adapter) readMap(ctx context.Context, instance string) error {
	known := a.liveMap.backends != nil && (a.liveMap.path == "" || maps.Equal(a.liveMap.backends, a.wantedMap))
	if !a.hasRoutes() || known {
		return nil
	}

	a.liveMap = liveMap{}
	reply, err := a.askWorker(ctx, instance, cli.ShowMaps())
	if err != nil {
		return err
	}
	path := mapIn(cli.ParseMaps(reply), a.cfg.Files[1].Dest)
	if path == "" {
		a.liveMap.backends = map[string]string{}
		return nil
	}

	if reply, err = a.askWorker(ctx, instance, cli.OnMap("show map", path)); err != nil {
		return err
	}
	backends, err := cli.ParseMap(reply)
	if err != nil {
		return fmt.Errorf("haproxy at %s: %w", a.cfg.HAProxy.Runtime.Socket, err)
	}
	a.liveMap = liveMap{path, backends}
	return nil
}

// askWorker returns the reply of one worker to a command, which may be empty. After a reload, the
// replaced worker may still accept connections for a moment. Then it asks again.
func (a *Adapter) askWorker(ctx context.Context, instance string, command cli.Command) (string, error) {
	for range mixedTries {
		replies, err := a.socket.Query(ctx, command, cli.ShowInfo())
		if err != nil {
			return "", wrapNotRunning(err)
		}
		if info, err := cli.ParseInfo(replies[1]); err == nil && info.Instance == instance {
			return replies[0], nil
		}
		if err := reload.Pause(ctx); err != nil {
			return "", err
		}
	}
	return "", a.mixed()
}

// mapIn returns which of HAProxy's maps is dest, or "". The directory may differ in a container.
func mapIn(paths []string, dest string) string {
	if slices.Contains(paths, dest) {
		return dest
	}
	for _, path := range paths {
		if filepath.Base(path) == filepath.Base(dest) {
			return path
		}
	}
	return ""
}

// awaitsFirstCheck reports whether a backend has no working server yet, but may have one in a moment.
// Its route would answer 503 until then, in place of the former owner or of a shorter route.
func awaitsFirstCheck(servers map[string]plan.Server) (awaits bool) {
	for _, s := range servers {
		if s.Up() && !s.InMaint() {
			return false
		}
		awaits = awaits || (!s.InMaint() && s.NotFailing() && s.Since < firstCheckTime)
	}
	return awaits
}

// planMap adds the commands for the map, but only to a plan without other commands: a backend must
// have its servers before it gets requests.
//
// Longer routes are added first and deleted last, so that their requests never take a shorter one.
func (a *Adapter) planMap(out *adapter.Plan, seen reading) {
	live := a.liveMap
	if live.path == "" || len(out.Commands) > 0 || maps.Equal(live.backends, a.wantedMap) {
		return
	}
	add := func(verb string, words ...string) {
		c := cli.OnMap(verb, live.path, words...)
		out.Commands = append(out.Commands, adapter.Command{Verb: "route", Text: c.String(), Detail: c})
	}

	var waiting []string // keys that are not added or moved yet
	wait := func(key, until string) {
		waiting = append(waiting, key)
		out.Remains = append(out.Remains, "route "+key+" changes when "+until)
		out.Again = firstCheckRetry
	}

	for _, key := range longestFirst(a.wantedMap) {
		want := a.wantedMap[key]
		wouldCatch := func(longer string) bool { return strings.HasPrefix(longer, key) && live.backends[longer] == "" }
		have, exists := live.backends[key]
		awaitsReload := seen.backends[want] != skip && seen.servers[want] == nil
		switch {
		case awaitsReload && exists:
			// The route stays with its former owner until the reload.
		case awaitsReload:
			add("add map", key, a.cfg.HAProxy.RouteBackend)
		case have != want && awaitsFirstCheck(seen.servers[want]):
			wait(key, want+" has passed a health check")
		case !exists && slices.ContainsFunc(waiting, wouldCatch):
			wait(key, "the routes below it are added")
		case !exists:
			add("add map", key, want)
		case have != want:
			add("set map", key, want) // "add map" would duplicate the key
		}
	}
	for _, key := range slices.Sorted(maps.Keys(live.backends)) {
		if _, wanted := a.wantedMap[key]; !wanted {
			add("del map", key)
		}
	}
}
