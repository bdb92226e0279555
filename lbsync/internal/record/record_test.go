package record_test

import (
	"errors"
	"net/netip"
	"os"
	"path/filepath"
	"reflect"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/x/guard"
	"github.com/gossip/gossip/lbsync/internal/decide"
	"github.com/gossip/gossip/lbsync/internal/instance"
	"github.com/gossip/gossip/lbsync/internal/lbtest"
	"github.com/gossip/gossip/lbsync/internal/pool"
	"github.com/gossip/gossip/lbsync/internal/record"
)

func TestStore(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "a", "b")
	if ok, err := record.Peek(dir).Load("service-web", new(decide.Kept)); ok || err != nil {
		t.Errorf("an absent folder: %t, %v", ok, err)
	}
	s, err := record.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := record.Open(dir); !errors.Is(err, record.ErrLocked) {
		t.Errorf("opened twice: %v", err)
	}
	server := pool.Server{Name: "a", Addr: netip.MustParseAddr("fd00::1"), Port: 80, Weight: 5, Backup: true, Tags: map[string]string{"k": "v"}}
	kept := decide.Kept{Instances: []instance.Instance{{Server: server, State: pool.Suspect, Since: time.Unix(1, 0).UTC(), Ask: instance.Failed}},
		Window: guard.Spent{Begin: time.Unix(3, 0).UTC(), Size: 4, Removed: 2}}
	if err := s.Save("service-web", kept); err != nil {
		t.Fatal(err)
	}
	var got decide.Kept
	if ok, err := record.Peek(dir).Load("service-web", &got); !reflect.DeepEqual(got, kept) || !ok || err != nil {
		t.Errorf("got %+v, %t, %v", got, ok, err)
	}
	node := pool.Node{Name: "lb-1", Addr: netip.MustParseAddr("10.0.0.9"), Tags: map[string]string{"zone": "eu"}}
	var found pool.Node
	if ok, err := s.Load(record.Node, &found); ok || err != nil {
		t.Errorf("nobody is %+v, %v", found, err)
	}
	if err := s.Save(record.Node, node); err != nil {
		t.Fatal(err)
	}
	if ok, err := record.Peek(dir).Load(record.Node, &found); !ok || !found.Equal(node) || err != nil {
		t.Errorf("got %+v, %v", found, err)
	}
	list := decide.OverrideList{{Kind: decide.Hold, Service: "web", Until: time.Unix(2, 0).UTC()}}
	if err := s.Save(record.Overrides, list); err != nil {
		t.Fatal(err)
	}
	var got2 decide.OverrideList
	if _, err := s.Load(record.Overrides, &got2); !reflect.DeepEqual(got2, list) || err != nil {
		t.Errorf("got %+v, %v", got, err)
	}
	if err := s.SaveFallback("haproxy/edge", [][]byte{[]byte("x"), nil, {}}); err != nil {
		t.Fatal(err)
	}
	if got, err := s.Fallback("haproxy/edge"); len(got) != 3 || string(got[0]) != "x" || got[1] != nil || got[2] == nil || err != nil {
		t.Errorf("got %q, %v", got, err)
	}
	if _, err := s.Fallback("nginx/none"); err == nil {
		t.Error("a fallback that was never saved")
	}
	want := record.Applied{Written: []string{"v", "w"}, Loaded: "l", Instance: "1@2"}
	if err := s.SaveTarget("haproxy/edge", want); err != nil {
		t.Fatal(err)
	}
	if got, err := s.Target("haproxy/edge"); !reflect.DeepEqual(got, want) || err != nil {
		t.Errorf("got %+v, %v", got, err)
	}
	if err := os.WriteFile(filepath.Join(dir, "service-db.json"), []byte("{"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := s.Load("service-db", &got); err == nil || !strings.Contains(err.Error(), "service-db.json") {
		t.Errorf("damaged file: %v", err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	again, err := record.Open(dir)
	if err != nil {
		t.Fatalf("after closing: %v", err)
	}
	if err := again.Close(); err != nil {
		t.Error(err)
	}
}

// TestDamaged: damaged files are renamed, and all other data is used.
func TestDamaged(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for name, text := range map[string]string{"service-a.json": "", "service-b.json": `{"instances": []}`, "target-nginx-www.json": `{"written": 5}`,
		"overrides.json": "[]", "fallback-nginx-www.json": "\x00\x00", "adapter-haproxy-edge.json": `{"a"`, "lock.json.tmp": "{"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := record.Peek(dir).Load("service-a", new(decide.Kept)); err == nil {
		t.Error("who only looks is not told")
	}
	s, err := record.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Close() }) // the folder goes anyway
	var names []string
	for _, path := range s.Damaged() {
		names = append(names, filepath.Base(path))
		if _, err := os.Stat(path + ".damaged"); err != nil {
			t.Error(err)
		}
	}
	if got := strings.Join(names, " "); got != "adapter-haproxy-edge.json fallback-nginx-www.json service-a.json target-nginx-www.json" {
		t.Errorf("damaged: %s", got)
	}
	if known, err := s.Load("service-a", new(decide.Kept)); known || err != nil {
		t.Errorf("a: %t, %v", known, err)
	}
	if known, err := s.Load("service-b", new(decide.Kept)); !known || err != nil {
		t.Errorf("b: %t, %v", known, err)
	}
	if got, err := s.Target("nginx/www"); got.Written != nil || err != nil {
		t.Errorf("%+v, %v", got, err)
	}
}

// TestLock: either all files are locked or none, also if they have several names, until they are
// released.
func TestLock(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	one, err := record.Open(filepath.Join(dir, "one"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = one.Close() }) // the folder goes anyway
	two, err := record.Open(filepath.Join(dir, "two"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = two.Close() })
	a, b, c := filepath.Join(dir, "a"), filepath.Join(dir, "b"), filepath.Join(dir, "c")
	if err := os.WriteFile(b, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := one.Lock(a, b, a); err != nil {
		t.Fatal(err)
	}
	if err := two.Lock(c, b); !errors.Is(err, record.ErrLocked) || !strings.HasPrefix(err.Error(), b) {
		t.Errorf("what the other has: %v", err)
	}
	if err := one.Lock(b, c); err != nil {
		t.Errorf("after the other failed: %v", err)
	}
	if link := filepath.Join(dir, "link"); !lbtest.UnderWine() && os.Symlink(b, link) == nil { // Wine lacks CreateSymbolicLink
		if err := two.Lock(link); !errors.Is(err, record.ErrLocked) {
			t.Errorf("by another name: %v", err)
		}
	}
	one.Keep(c)
	if err := two.Lock(a, b); err != nil {
		t.Errorf("after they were given back: %v", err)
	}
	if err := two.Lock(c); !errors.Is(err, record.ErrLocked) {
		t.Errorf("what was kept: %v", err)
	}
}

// TestRemoved: if the state directory is removed while it is in use, the next record creates it
// again, readable only by its owner. It is still locked, unless another process has locked it in
// the meantime.
func TestRemoved(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "state")
	s, err := record.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Close() }) // the folder goes anyway
	if !record.Owned(dir) {
		t.Error("nobody has it")
	}
	remove := func() {
		t.Helper()
		if err := os.RemoveAll(dir); err != nil {
			t.Skip("a folder in use cannot be removed here:", err)
		}
		if record.Owned(dir) {
			t.Error("somebody has what is not there")
		}
	}
	remove()
	var saving sync.WaitGroup
	for _, id := range []string{"nginx/a", "nginx/b", "nginx/c"} {
		saving.Go(func() {
			if err := s.SaveTarget(id, record.Applied{Loaded: id}); err != nil {
				t.Error(err)
			}
		})
	}
	saving.Wait()
	if got, err := record.Peek(dir).Target("nginx/b"); got.Loaded != "nginx/b" || err != nil {
		t.Errorf("got %+v, %v", got, err)
	}
	if info, err := os.Stat(dir); err != nil {
		t.Error(err)
	} else if info.Mode().Perm()&0o077 != 0 && runtime.GOOS != "windows" {
		t.Errorf("the folder has mode %v", info.Mode())
	}
	if _, err := record.Open(dir); !errors.Is(err, record.ErrLocked) || !record.Owned(dir) {
		t.Errorf("it is not ours any more: %v", err)
	}

	remove()
	other, err := record.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	if err := s.SaveTarget("nginx/a", record.Applied{}); !errors.Is(err, record.ErrLocked) || !strings.Contains(err.Error(), "was removed") {
		t.Errorf("another has it: %v", err)
	}
	if err := other.Close(); err != nil {
		t.Error(err)
	}
	if err := s.SaveTarget("nginx/a", record.Applied{}); err != nil {
		t.Errorf("after the other: %v", err)
	}
}
