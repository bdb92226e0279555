package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/buildinfo"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/system/selfcheck"
	"github.com/gossip/gossip/agent/safefile"
)

// bugReport is 'gossip doctor -report'.
type bugReport struct {
	request
	file, configDir, dataDir string
	agent                    client.Config
}

// write writes the report to its file. It reads all sections concurrently, and gives up on those
// that wait too long for the agent or a disk. A section that cannot be read is noted, and is no
// error.
func (b *bugReport) write(ctx context.Context) (err error) {
	if b.agent, err = b.config(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, statusTimeout+2*time.Second)
	defer cancel()

	sections := []struct {
		name string
		read func(context.Context) (string, error)
	}{
		{"status", b.status},
		{"settings", b.settings},
		{"log", b.log},
		{"journal", readJournal},
		{"stacks", b.stacks},
	}

	// Each channel has room for both the result and the timeout. The first to arrive counts.
	answers := make([]chan answer[string], len(sections))
	for i, s := range sections {
		answers[i] = make(chan answer[string], 2)
		context.AfterFunc(ctx, func() { answers[i] <- answer[string]{err: errors.New("no answer in time")} })
		go func() {
			text, err := s.read(ctx)
			answers[i] <- answer[string]{text, err}
		}()
	}

	text := fmt.Appendf(nil, "gossip %s %s, %s, %s/%s\n%s\n", productVersion(), buildinfo.Read(version, commit).Commit,
		runtime.Version(), runtime.GOOS, runtime.GOARCH, time.Now().Format(time.RFC3339))
	unread := map[string]string{}
	for i, s := range sections {
		a := <-answers[i]
		if a.err != nil {
			unread[s.name] = withoutSerf(a.err)
			a.value += "not read: " + unread[s.name] + "\n"
			b.cli.notef("the report lacks the %s: %s", s.name, unread[s.name])
		}
		text = fmt.Appendf(text, "\n== %s ==\n%s", s.name, a.value)
	}

	if err := safefile.Write(b.file, text, safefile.Options{Mode: 0o600}); err != nil {
		return failed("Error writing the report", err)
	}
	return b.cli.print(*b.format, map[string]any{"file": b.file, "unread": unread},
		"Wrote "+clean(b.file)+". It has names and addresses of hosts and services, so read it before you share it.\n")
}

// status returns the section with the status of the cluster, as JSON. It leaves out deployed
// values, and the texts of problems, which quote checks and handlers.
func (b *bugReport) status(ctx context.Context) (string, error) {
	facts, err := readStatus(ctx, b.agent, statusTimeout)
	if err != nil {
		return "", err
	}

	r := facts.report()
	attention := []string{}
	for _, p := range r.Attention {
		attention = append(attention, string(p.Level)+" "+p.Code)
	}

	text, err := json.MarshalIndent(map[string]any{
		"level":     r.Level,
		"cluster":   r.Cluster,
		"members":   r.Members,
		"versions":  r.Versions,
		"services":  r.Services,
		"attention": attention,
		"unread":    slices.Sorted(maps.Keys(r.Unread)),
		"runtime":   facts.stats["runtime"],
		"serf":      facts.stats["serf"],
	}, "", "  ")
	return string(text) + "\n", err
}

func (b *bugReport) load() (config.Config, error) {
	cfg := config.Default()
	dir := cmp.Or(b.configDir, "/etc/gossip/agent.d")
	if config.Load(&cfg, dir) != nil { // its error may quote a secret
		return cfg, fmt.Errorf("%s is missing, unreadable or invalid; use sudo or -config-dir, or run 'gossip agent -check'", dir)
	}
	return cfg, nil
}

func (b *bugReport) settings(context.Context) (string, error) {
	cfg, err := b.load()
	return config.Harmless(cfg), err
}

// log returns the recent lines of the running agent.
func (b *bugReport) log(ctx context.Context) (string, error) {
	var text strings.Builder
	err := withAgent(ctx, b.agent, func(cl *client.Client) error {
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

// stacks returns the redacted stacks that agents have saved after a crash or a hang, in the folders
// of the data directory. After an error, it continues, and also returns what it could read.
func (b *bugReport) stacks(context.Context) (text string, err error) {
	cfg, _ := b.load() // the report's section "settings" shows this error

	// Unless a flag or a setting names the data directory, try the usual places.
	dirs := slices.Compact([]string{"/var/lib/gossip", config.DefaultDataDir()})
	if dir := cmp.Or(b.dataDir, cfg.DataDir); dir != "" {
		dirs = []string{dir}
	}

	for _, dir := range dirs {
		// If several places are tried, a missing place is no error.
		folders, listErr := os.ReadDir(dir)
		unusedPlace := len(dirs) > 1 && errors.Is(listErr, fs.ErrNotExist)
		if err == nil && !unusedPlace {
			err = listErr
		}

		// Each agent has a folder. Its two files need not exist, but a denied access is reported.
		for _, folder := range folders {
			for _, name := range []string{selfcheck.CrashFile, selfcheck.StacksFile} {
				path := filepath.Join(dir, folder.Name(), name)
				info, statErr := os.Lstat(path) // root must not follow a link that the agent's user has made
				if errors.Is(statErr, fs.ErrPermission) {
					err = statErr
				}
				if statErr != nil || !info.Mode().IsRegular() || info.Size() <= 0 {
					continue
				}

				saved, readErr := os.ReadFile(path)
				text += path + ", " + info.ModTime().Format(time.RFC3339) + "\n" + redact(string(saved), harmlessStacks)
				if err == nil {
					err = readErr
				}
			}
		}
	}
	return text, err
}
