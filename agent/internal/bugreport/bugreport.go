// Package bugreport collects the text of 'gossip doctor -report', also while the agent hangs or is
// stopped. Users publish that text, so it has only what is known to be harmless.
package bugreport

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"runtime"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/system/osservice"
	"github.com/gossip/gossip/agent/x/buildinfo"
	"github.com/gossip/gossip/agent/x/suggest"
)

// Sources are the places from which a report is read.
type Sources struct {
	Build              buildinfo.Info
	ConfigDir, DataDir string // of the agent; "" means the usual places

	// Status returns the status of the cluster. It is not redacted, so it must have no secrets.
	Status func(context.Context) (string, error)
	// WithAgent calls f with a new connection to the agent.
	WithAgent func(ctx context.Context, f func(*client.Client) error) error
	// Explain describes an error in one line.
	Explain func(error) string
}

// Gap is a section that could not be read, or only in part.
type Gap struct{ Section, Reason string }

// answer is the result of reading one section.
type answer struct {
	value string
	err   error
}

// Collect returns the text of a report. It reads all sections concurrently. When ctx ends, it gives
// up on those that still wait for the agent or a disk.
func (src Sources) Collect(ctx context.Context) (text []byte, gaps []Gap) {
	sections := []struct {
		name string
		read func(context.Context) (string, error)
	}{
		{"status", src.Status},
		{"settings", src.settings},
		{"log", src.log},
		{"journal", readJournal},
		{"stacks", src.stacks},
	}

	// Each channel has room for both the result and the timeout. The first to arrive counts.
	answers := make([]chan answer, len(sections))
	for i, s := range sections {
		answers[i] = make(chan answer, 2)
		context.AfterFunc(ctx, func() { answers[i] <- answer{err: errors.New("no answer in time")} })
		go func() {
			text, err := s.read(ctx)
			answers[i] <- answer{text, err}
		}()
	}

	text = fmt.Appendf(nil, "gossip %s %s, %s, %s/%s\n%s\n", src.Build.Version, src.Build.Commit,
		runtime.Version(), runtime.GOOS, runtime.GOARCH, time.Now().Format(time.RFC3339))
	for i, s := range sections {
		a := <-answers[i]
		if a.err != nil {
			reason := src.Explain(a.err)
			a.value += "not read: " + reason + "\n"
			gaps = append(gaps, Gap{Section: s.name, Reason: reason})
		}
		text = fmt.Appendf(text, "\n== %s ==\n%s", s.name, a.value)
	}
	return text, gaps
}

func (src Sources) load() (config.Config, error) {
	cfg := config.Default()
	service, _ := osservice.SystemPaths() // zero on Linux
	dir := cmp.Or(src.ConfigDir, service.ConfigDir, "/etc/gossip/agent.d")
	if config.Load(&cfg, dir) != nil { // its error may quote a secret
		return cfg, fmt.Errorf("%s is missing, unreadable or invalid; use sudo or -config-dir, or run '%s'",
			dir, suggest.Command("gossip agent -check"))
	}
	return cfg, nil
}

func (src Sources) settings(context.Context) (string, error) {
	cfg, err := src.load()
	return config.Harmless(cfg), err
}

// log returns the recent lines of the running agent.
func (src Sources) log(ctx context.Context) (string, error) {
	var text strings.Builder
	err := src.WithAgent(ctx, func(cl *client.Client) error {
		lines, err := cl.Monitor(ctx, "info")
		if err != nil {
			return err
		}
		time.AfterFunc(time.Second, func() { _ = cl.Close() }) // no record marks the end of the old lines
		for line := range lines.C() {
			text.WriteString(line + "\n")
		}
		return nil
	})
	return redact(text.String(), harmlessLog), err
}

// readJournal returns the end of the log in systemd's journal, also of earlier runs.
func readJournal(ctx context.Context) (string, error) {
	out, err := exec.CommandContext(ctx, "journalctl", "--unit=gossip.service", "--output=cat", "--lines=3000").Output()
	return redact(string(out), harmlessLog), err
}
