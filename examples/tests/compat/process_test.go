package compat

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gossip/gossip/examples/internal/harness"
)

// patience limits each wait. Only failing tests use it up.
const patience = time.Minute

type object = map[string]any

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func read(t *testing.T, path ...string) string {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(path...))
	must(t, err)
	return string(data)
}

func write(t *testing.T, dir, name, text string) string {
	t.Helper()
	path := filepath.Join(dir, name)
	must(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

func encode(t *testing.T, v any) string {
	t.Helper()
	data, err := json.Marshal(v)
	must(t, err)
	return string(data)
}

func decode[T any](t *testing.T, text string) (v T) {
	t.Helper()
	if err := json.Unmarshal([]byte(text), &v); err != nil {
		t.Fatalf("%v in JSON: %s", err, text)
	}
	return v
}

// contentLines returns the lines that are neither empty nor comments.
func contentLines(text string) (lines []string) {
	for line := range strings.Lines(text) {
		if line = strings.TrimSpace(line); line != "" && line[0] != '#' {
			lines = append(lines, line)
		}
	}
	return lines
}

// tempDir is like t.TempDir, but short enough for the paths of Unix sockets.
func tempDir(t *testing.T) string {
	parent := ""
	if *record != "" {
		parent = recordedTemp
	}
	dir, err := os.MkdirTemp(parent, "compat")
	must(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	return dir
}

func eventually(t *testing.T, check func() error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	must(t, harness.Eventually(ctx, check))
}

var (
	firstIP = 1<<16 + rand.Uint32N(200<<16)
	usedIPs atomic.Uint32
	nowhere = newIP() + ":19000"
)

// newIP returns a loopback address for one program, which can then keep its ports across restarts.
func newIP() string {
	n := firstIP + usedIPs.Add(1)
	if *record != "" { // recordings are read beside other tests, so they get the addresses above theirs
		n = 202<<16 + n%(52<<16)
	}
	return fmt.Sprintf("127.%d.%d.%d", n>>16, n>>8&255, n&255)
}

func systemPath() string { return os.Getenv("PATH") + ":/usr/sbin:/sbin" }

// stage does not pass on the environment, so that no program finds a real agent or its files.
func stage(dir string) *harness.Stage {
	return &harness.Stage{Dir: dir, Grace: patience, Env: []string{
		"PATH=" + systemPath(), "HOME=" + dir, "TMPDIR=" + dir,
		"GOSSIP_RPC_ADDR=" + nowhere, "GOSSIP_DNS_ADDR=" + nowhere,
	}}
}

type result struct {
	command, stdout, stderr string
	code                    int
}

func (r result) String() string {
	return fmt.Sprintf("%s: exit code %d\n%s%s", r.command, r.code, r.stdout, r.stderr)
}

// shows returns an error unless the command succeeded and printed all texts.
func (r result) shows(texts ...string) error {
	if r.code != 0 {
		return errors.New(r.String())
	}
	for _, text := range texts {
		if !strings.Contains(r.stdout, text) {
			return fmt.Errorf("want %q from %v", text, r)
		}
	}
	return nil
}

// ok requires what shows checks, and returns the output.
func (r result) ok(t *testing.T, texts ...string) string {
	t.Helper()
	must(t, r.shows(texts...))
	return strings.TrimSpace(r.stdout)
}

func run(t *testing.T, dir string, env []string, program string, args ...string) result {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*patience)
	defer cancel()
	out, err := stage(dir).Run(ctx, env, program, args...)
	r := result{program + " " + strings.Join(args, " "), out.Stdout, out.Stderr, out.Code}
	if r.code < 0 {
		t.Fatalf("%v: %v", err, r)
	}
	return r
}

func (b *build) path(program string) string { return filepath.Join(b.bin, program) }

func (b *build) run(t *testing.T, dir, program string, args ...string) result {
	t.Helper()
	return run(t, dir, nil, b.path(program), args...)
}

// daemon runs a program until stop is called or the test ends.
func daemon(t *testing.T, dir, program string, args ...string) (process *harness.Process, stop func()) {
	t.Helper()
	process, err := stage(dir).Start(fmt.Sprint("daemon-", rand.Uint64()), program, args...)
	must(t, err)
	stop = sync.OnceFunc(process.Stop)
	context.AfterFunc(t.Context(), stop) // the programs of a test stop side by side
	t.Cleanup(func() {
		stop()
		if t.Failed() {
			t.Logf("end of the log of %v:\n%s", process.Args, harness.LastLines(process.Log(), 5))
		}
	})
	return process, stop
}

var httpClient = &http.Client{Timeout: patience, Transport: &http.Transport{DisableKeepAlives: true}}

// request returns the answer and its body. It does not read an endless stream of events.
func request(method, url, body string) (*http.Response, string, error) {
	req, err := http.NewRequest(method, url, strings.NewReader(body))
	if err != nil {
		return nil, "", err
	}
	resp, err := httpClient.Do(req)
	if err != nil {
		return nil, "", err
	}
	defer resp.Body.Close()
	if strings.HasPrefix(resp.Header.Get("Content-Type"), "text/event-stream") {
		return resp, "", nil
	}
	data, err := io.ReadAll(resp.Body)
	return resp, string(data), err
}

// awaitPage waits for the status 200 and all texts.
func awaitPage(t *testing.T, url string, texts ...string) {
	t.Helper()
	eventually(t, func() error {
		resp, body, err := request(http.MethodGet, url, "")
		if err != nil {
			return err
		}
		if resp.StatusCode != http.StatusOK {
			return fmt.Errorf("%s: %s: %s", url, resp.Status, body)
		}
		return result{command: url, stdout: body}.shows(texts...)
	})
}
