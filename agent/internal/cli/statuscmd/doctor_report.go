package statuscmd

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/bugreport"
	"github.com/gossip/gossip/agent/internal/cli"
	"github.com/gossip/gossip/agent/internal/cli/output"
	"github.com/gossip/gossip/agent/x/safefile"
)

// bugReport is 'gossip doctor -report'.
type bugReport struct {
	cli.Request
	file, configDir, dataDir string
	agent                    client.Config
}

// write writes the report to its file. A section that cannot be read is noted, and is no error.
func (b *bugReport) write(ctx context.Context) (err error) {
	if b.agent, err = b.Config(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, statusTimeout+2*time.Second)
	defer cancel()

	sources := bugreport.Sources{
		Build:     b.Env.Build(),
		ConfigDir: b.configDir,
		DataDir:   b.dataDir,
		Status:    b.status,
		WithAgent: func(ctx context.Context, f func(*client.Client) error) error {
			return cli.WithAgent(ctx, b.agent, f)
		},
		Explain: cli.WithoutSerf,
	}
	text, gaps := sources.Collect(ctx)

	unread := map[string]string{}
	for _, gap := range gaps {
		unread[gap.Section] = gap.Reason
		b.Env.Notef("the report lacks the %s: %s", gap.Section, gap.Reason)
	}

	if err := safefile.Write(b.file, text, safefile.Options{Mode: 0o600}); err != nil {
		return cli.Failed("Error writing the report", err)
	}
	return b.Env.Print(*b.Format, map[string]any{"file": b.file, "unread": unread},
		"Wrote "+output.Clean(b.file)+". It has names and addresses of hosts and services, so read it before you share it.\n")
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
		"runtime":   facts.agent.Raw["runtime"],
		"serf":      facts.agent.Raw["serf"],
	}, "", "  ")
	return string(text) + "\n", err
}
