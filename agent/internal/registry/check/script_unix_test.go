//go:build unix

package check

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/internal/simulation/harness"
	"github.com/gossip/gossip/agent/service"
)

func TestScript(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name, script string
		timeout      time.Duration
		want         service.Status
		output       string // "*" is any text
	}{
		{"exit code 0", "echo good", 0, service.Passing, "good"},
		{"exit code 1", "echo so-so >&2; exit 1", 0, service.Warning, "so-so"},
		{"exit code 2", "echo bad; exit 2", 0, service.Critical, "bad\n\nexit status 2"},
		{"environment", `echo "$GOSSIP_SELF_NAME $GOSSIP_CHECK_ID"`, 0, service.Passing, "n1 test"},
		{"hangs", "echo started; sleep 1000", 5 * time.Second, service.Critical, "no complete answer within 5s\nstarted"},
		{"prints without end", "yes", 0, service.Critical, "killed: it printed more than 1 MiB*"},
		{"large output", "head -c 100000 /dev/zero | tr '\\0' x; echo end", 0, service.Passing, "*xend"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			got := probe(t, definition.Check{Args: []string{"sh", "-c", tt.script}, Timeout: tt.timeout})
			ok := got.output == tt.output
			if before, after, found := strings.Cut(tt.output, "*"); found {
				ok = strings.HasPrefix(got.output, before) && strings.HasSuffix(got.output, after)
			}
			if got.status != tt.want || !ok || len(got.output) > definition.MaxOutput+100 {
				t.Errorf("got %s %.300q, want %s %q", got.status, got.output, tt.want, tt.output)
			}
		})
	}
	if got := probe(t, definition.Check{Args: []string{"/does/not/exist"}}); got.status != service.Critical || !strings.Contains(got.output, "no such file") {
		t.Errorf("got %+v, want critical", got)
	}
}

// TestScriptChildren kills programs that a script leaves behind, or they would fill the host.
func TestScriptChildren(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "pid")
	got := probe(t, definition.Check{Args: []string{"sh", "-c", "sleep 1000 & echo $! > " + file}})
	if got.status != service.Passing {
		t.Errorf("got %+v, want passing", got)
	}
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil {
		t.Fatal(err)
	}
	ended := func() bool {
		stat, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/stat")
		return syscall.Kill(pid, 0) != nil || err == nil && strings.Contains(string(stat), ") Z") // a zombie waits for its new parent
	}
	harness.Within(t, time.Minute, harness.Interval, harness.That("the end of the child", ended))
}
