package main

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/agenttest/loopback"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/simulation/harness"
	"github.com/gossip/gossip/agent/internal/wire"
)

// newKVAgent returns an agent with a data directory. prefix is a command that starts it.
func newKVAgent(t *testing.T, args ...string) (a *restartable, rpc string) {
	t.Helper()
	rpc = loopback.Addr(t)
	dir := t.TempDir()
	a = &restartable{name: "kv", dir: dir, args: append([]string{
		"agent", "-node=kv", "-bind=" + loopback.Addr(t), "-dns-addr=", "-rpc-addr=" + rpc, "-data-dir=" + filepath.Join(dir, "data"), "-kv-write-rate=100000",
	}, args...)}
	t.Cleanup(func() {
		if a.Process != nil {
			a.Kill()
			if t.Failed() {
				t.Logf("output of the agent:\n%s", a.Output())
			}
		}
	})
	return a, rpc
}

// TestKVKill: after kill -9, a single agent still has every entry whose write was confirmed.
func TestKVKill(t *testing.T) {
	t.Parallel()
	a, rpc := newKVAgent(t)
	confirmed := map[string]string{}
	for round := range 3 {
		a.start(t)
		var mu sync.Mutex
		var writers sync.WaitGroup
		for w := range 4 {
			writers.Go(func() {
				cl, err := client.Dial(t.Context(), client.Config{Addr: rpc})
				if err != nil {
					t.Error(err)
					return
				}
				defer func() { _ = cl.Close() }()
				for i := 0; ; i++ {
					key, value := fmt.Sprintf("%d/%d", w, i%50), fmt.Sprint(round, "/", i)
					resp, err := cl.KVWrite(t.Context(), api.KVWrite{Key: key, Value: []byte(value)})
					if err != nil {
						return // killed
					}
					if resp.Unsaved == "" {
						mu.Lock()
						confirmed[key] = value
						mu.Unlock()
					}
				}
			})
		}
		if err := harness.Until("some writes", func() bool {
			mu.Lock()
			defer mu.Unlock()
			return confirmed["0/49"] != "" && strings.HasPrefix(confirmed["3/10"], fmt.Sprint(round, "/"))
		}); err != nil {
			t.Fatal(err)
		}
		a.stop(t, syscall.SIGKILL)
		writers.Wait()
		a.start(t)
		cl, err := client.Dial(t.Context(), client.Config{Addr: rpc})
		if err != nil {
			t.Fatal(err)
		}
		for key, value := range confirmed {
			e, ok, err := cl.KVGet(t.Context(), key)
			var n, want, r int
			_, _ = fmt.Sscanf(string(e.Value), "%d/%d", &r, &n)
			_, _ = fmt.Sscanf(value, "%d/%d", &r, &want)
			if err != nil || !ok || n < want { // a write may have been saved and not confirmed
				t.Errorf("%s: got %q, %v, want at least %q", key, e.Value, err, value)
			}
		}
		_ = cl.Close()
		a.stop(t, syscall.SIGKILL)
	}
}

// TestKVFullDisk: with a full disk, a single agent keeps entries in memory, and writes fail. When there
// is space again, it saves them.
func TestKVFullDisk(t *testing.T) {
	t.Parallel()
	if os.Getuid() != 0 {
		t.Skip("only root can mount a small disk")
	}
	rpc, web, disk := loopback.Addr(t), loopback.Addr(t), t.TempDir()
	a, err := harness.Start(programIn(t.TempDir(), os.Environ(), "unshare", "--mount", "sh", "-c", `mount -t tmpfs -o size=2m tmpfs "$0" || exit 77; exec "$@"`, disk,
		"gossip", "agent", "-node=full", "-bind="+loopback.Addr(t), "-dns-addr=", "-rpc-addr="+rpc, "-http-addr="+web, "-data-dir="+disk))
	if err != nil {
		t.Skip(err)
	}
	a.EndWith(t)
	ended := false
	if err := harness.Until("the start", func() bool {
		_, ended = a.Ended()
		return ended || strings.Contains(a.Output(), "Log data will now stream in")
	}); err != nil {
		t.Fatal(err)
	}
	if ended {
		t.Skip("this system allows no mounts")
	}
	put := func(key string) ran {
		return runProgram(t, "gossip", "kv", "put", "-rpc-addr="+rpc, key, strings.Repeat("x", 50_000))
	}
	if r := put("first"); r.code != 0 || r.stderr != "" {
		t.Errorf("with space: got %+v", r)
	}
	// Only the namespace of the process has the small disk. The test accesses it through /proc.
	filler := fmt.Sprintf("/proc/%d/root%s/filler", a.Pid(), disk)
	if err := os.WriteFile(filler, make([]byte, 4<<20), 0o600); err == nil {
		t.Fatal("the disk is not full")
	}
	var r ran
	for i := range 20 {
		if r = put(fmt.Sprint("full/", i)); r.stderr != "" {
			break
		}
	}
	wantOnlyInMemory := func(what string, r ran) {
		t.Helper()
		if r.code != 1 || !strings.Contains(r.stderr, "only in the memory") || !strings.Contains(r.stderr, "no space left") {
			t.Errorf("%s without space: got %+v", what, r)
		}
	}
	wantOnlyInMemory("put", r)
	file := exportFile(t, []api.Entry{{Key: "imported", Value: []byte("x")}})
	for _, args := range [][]string{
		{"put", "-wait", "awaited", "x"}, {"put", "-wait", "awaited", "x"}, {"rm", "first"}, {"import", file}, {"import", file},
	} {
		wantOnlyInMemory(fmt.Sprint(args), runProgram(t, "gossip", append([]string{"kv", args[0], "-rpc-addr=" + rpc}, args[1:]...)...))
	}
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPut, "http://"+web+"/v1/kv/http", strings.NewReader("x"))
	if err != nil {
		t.Fatal(err)
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	if _ = resp.Body.Close(); resp.StatusCode != http.StatusInternalServerError {
		t.Errorf("HTTP without space: got %s", resp.Status)
	}
	put("more")
	if r := runProgram(t, "gossip", "kv", "get", "-rpc-addr="+rpc, "more"); len(r.stdout) != 50_000 {
		t.Errorf("an entry in memory: got %d bytes, %s", len(r.stdout), r.stderr)
	}
	if err := os.Remove(filler); err != nil {
		t.Fatal(err)
	}
	if err := a.AwaitOutput("all entries are saved again"); err != nil {
		t.Error(err)
	}
	if r := put("last"); r.code != 0 || r.stderr != "" {
		t.Errorf("with space again: got %+v", r)
	}
	if n := strings.Count(a.Output(), "cannot save entries"); n != 1 {
		t.Errorf("the log has %d messages about the disk, want 1", n)
	}
}

// TestKVHostileMember: keys, values and writers from a forged member stay text, in handlers, in the log and on the terminal.
func TestKVHostileMember(t *testing.T) {
	t.Parallel()
	a, rpc := newKVAgent(t, "-log-level=debug")
	out := filepath.Join(a.dir, "handled")
	a.args = append(a.args, `-event-handler=entry:=printf '%s|' "$GOSSIP_ENTRY_KEY" >> `+out)
	a.start(t)
	bind := ""
	for _, arg := range a.args {
		if value, ok := strings.CutPrefix(arg, "-bind="); ok {
			bind = value
		}
	}
	conn, err := (&net.Dialer{}).DialContext(context.Background(), "udp", bind)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	version := kv.Version(time.Since(time.Date(2025, 1, 1, 0, 0, 0, 0, time.UTC)).Milliseconds()) << 12
	id := regexp.MustCompile(`store_id = (\S+)`).FindStringSubmatch(runProgram(t, "gossip", "info", "-rpc-addr="+rpc).stdout)[1]
	send := func(key, writer string) {
		t.Helper()
		version++
		e := kv.Entry{Key: key, Value: []byte("$(touch pwned); \x1b[31m"), Version: version, Writer: writer}
		if whole, err := kv.Decode(e.Append(nil)); err == nil { // with its hash
			e = *whole
		}
		const userMessage = 8
		if _, err := conn.Write(e.AppendBound([]byte{userMessage, byte(wire.TypeEntry)}, kv.ID{Name: id}, "forged", 1300)); err != nil {
			t.Fatal(err)
		}
	}
	evil := "evil\n2026/01/01 [INFO] forged \x1b]0;title\x07\x9b31m"
	if err := harness.Until("the check of the sender", func() bool { // the agent drops its first packets
		send("-rf", "evil")
		text, _ := os.ReadFile(out)
		return len(text) > 0
	}); err != nil {
		t.Fatal(err)
	}
	for _, rejected := range []string{"", "line\nfeed", "esc\x1b[31m", "nul\x00", "c1\u009b31m", "\xff", strings.Repeat("long", 129)} {
		send(rejected, "evil")
	}
	keys := []string{"$(touch pwned)", "`touch pwned`", "'; touch pwned; '", "../../pwned", "-rf", "PATH=pwned", strings.Repeat("k", 512)}
	for _, key := range keys {
		send(key, evil)
		send(key, evil+"2") // a conflict, which is logged
	}
	if err := harness.Until("the handlers", func() bool {
		text, _ := os.ReadFile(out)
		for _, key := range keys {
			if !bytes.Contains(text, []byte(key+"|")) {
				return false
			}
		}
		return true
	}); err != nil {
		text, _ := os.ReadFile(out)
		t.Errorf("%v; handled: %q", err, text)
	}
	r := runProgram(t, "gossip", "kv", "ls", "-rpc-addr="+rpc)
	if n := strings.Count(r.stdout, "\n"); n != len(keys) {
		t.Errorf("%d lines for %d keys:\n%q", n, len(keys), r.stdout)
	}
	conflict := runProgram(t, "gossip", "kv", "put", "-rpc-addr="+rpc, "-if-version=1", "-rf", "x")
	for what, text := range map[string]string{"kv ls": r.stdout, "an error": conflict.stderr, "the log": a.Output()} {
		if strings.ContainsAny(text, "\x1b\x07\u009b") || strings.Contains(text, "\n2026/01/01 [INFO] forged") {
			t.Errorf("%s contains control characters: %q", what, text)
		}
	}
	if found, _ := filepath.Glob(filepath.Join(a.dir, "*pwned*")); len(found) > 0 {
		t.Errorf("a command was run: %v", found)
	}
}
