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
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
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
	dir, err := os.MkdirTemp("", "compat")
	must(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	return dir
}

func eventually(t *testing.T, check func() error) {
	t.Helper()
	deadline := time.Now().Add(patience)
	for pause := 20 * time.Millisecond; ; pause = min(2*pause, 400*time.Millisecond) {
		err := check()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("after %v: %v", patience, err)
		}
		<-time.After(pause)
	}
}

var (
	firstIP = 1<<16 + rand.Uint32N(250<<16)
	usedIPs atomic.Uint32
	nowhere = newIP() + ":19000"
)

// newIP returns a loopback address for one program, which can then keep its ports across restarts.
func newIP() string {
	n := firstIP + usedIPs.Add(1)
	return fmt.Sprintf("127.%d.%d.%d", n>>16, n>>8&255, n&255)
}

var childAttributes = syscall.SysProcAttr{Setpgid: true}

func systemPath() string { return os.Getenv("PATH") + ":/usr/sbin:/sbin" }

// command does not pass on the environment, so that no program finds a real agent or its files.
func command(ctx context.Context, dir string, env []string, program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Dir, cmd.WaitDelay = dir, 5*time.Second
	cmd.SysProcAttr = &childAttributes
	cmd.Env = append([]string{
		"PATH=" + systemPath(), "HOME=" + dir, "TMPDIR=" + dir,
		"GOSSIP_RPC_ADDR=" + nowhere, "GOSSIP_DNS_ADDR=" + nowhere,
	}, env...)
	return cmd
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
	var stdout, stderr strings.Builder
	cmd := command(ctx, dir, env, program, args...)
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	err := cmd.Run()
	r := result{cmd.String(), stdout.String(), stderr.String(), cmd.ProcessState.ExitCode()}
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
func daemon(t *testing.T, dir, program string, args ...string) (process *os.Process, stop func()) {
	t.Helper()
	log, err := os.CreateTemp(dir, "log")
	must(t, err)
	defer log.Close()
	ctx, cancel := context.WithCancel(t.Context())
	cmd := command(ctx, dir, nil, program, args...)
	cmd.Stdout, cmd.Stderr, cmd.WaitDelay = log, log, patience
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	must(t, cmd.Start())
	stop = sync.OnceFunc(func() {
		cancel()
		_ = cmd.Wait()
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) // the rest of its process group
	})
	t.Cleanup(func() {
		stop()
		if t.Failed() {
			lines := contentLines(read(t, log.Name()))
			t.Logf("end of the log of %v:\n%s", cmd, strings.Join(lines[max(0, len(lines)-5):], "\n"))
		}
	})
	return cmd.Process, stop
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
