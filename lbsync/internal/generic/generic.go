// Package generic is the adapter for any program that reads files. It uses templates, checks and
// a reload command or signal from the configuration. Other adapters embed it.
package generic

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/lbsync/internal/adapter"
	"github.com/gossip/gossip/lbsync/internal/command"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/reload"
	"github.com/gossip/gossip/lbsync/internal/render"
)

// probeInterval is the interval between two reads of the pid file. Without them, a stopped nginx
// would be noticed only at the next resync, and its start only at the next retry.
const probeInterval = 2 * time.Second

// Adapter implements adapter.Adapter.
type Adapter struct {
	cfg       config.Target
	templates []*render.Template // one for each file; nil for the built-in format
	builtin   func(adapter.Pools) []byte
	warnings  []string
	variables func(context.Context) command.Environment // may be nil
}

// New returns the adapter of a target. It reads only the templates. builtin renders the files that
// have no template. It may be nil if every file must have one.
func New(cfg config.Target, builtin func(adapter.Pools) []byte) (*Adapter, error) {
	a := &Adapter{cfg: cfg, builtin: builtin}
	for _, f := range cfg.Files {
		var tmpl *render.Template
		if f.Template != "" {
			var err error
			if tmpl, err = render.Load(f.Template); err != nil {
				return nil, fmt.Errorf("target %s: %w", cfg.ID(), err)
			}
		}
		a.templates = append(a.templates, tmpl)
	}
	return a, nil
}

// Templated reports whether the first file has a template.
func (a *Adapter) Templated() bool { return a.templates[0] != nil }

// Traits returns whether reload is configured, and which entries the templates read.
func (a *Adapter) Traits() adapter.Traits {
	r := a.cfg.Reload
	t := adapter.Traits{Reloads: r.Master != "" || len(r.Command) > 0 || r.PIDFile != ""}
	if r.PIDFile != "" {
		t.Probe = probeInterval
	}
	for _, tmpl := range a.templates {
		if tmpl != nil {
			t.Entries = append(t.Entries, tmpl.Prefixes()...)
			t.Reads = append(t.Reads, tmpl.Reads()...)
		}
	}
	return t
}

// Render returns the files, from their templates or in the built-in format.
func (a *Adapter) Render(pools adapter.Pools) (out adapter.Rendered, err error) {
	for _, tmpl := range a.templates {
		var text []byte
		if tmpl == nil {
			text = a.builtin(pools)
		} else if text, err = tmpl.Execute(render.NewData(a.cfg, pools)); err != nil {
			return adapter.Rendered{}, err
		}
		out.Files = append(out.Files, text)
	}
	return out, nil
}

// Check runs the configured checks of new files.
func (a *Adapter) Check(ctx context.Context, paths []string, cause adapter.Cause) error {
	for i, f := range a.cfg.Files {
		if err := a.Run(ctx, i, f.Check, paths[i], cause); err != nil {
			return err
		}
	}
	return nil
}

// CheckInstalled runs the configured checks of installed files.
func (a *Adapter) CheckInstalled(ctx context.Context, cause adapter.Cause) error {
	for i, f := range a.cfg.Files {
		if err := a.Run(ctx, i, f.Installed, f.Dest, cause); err != nil {
			return err
		}
	}
	return nil
}

// Run runs argv as a check of the target's file with that index. It replaces config.CandidateArg by
// path. If argv is empty, it does nothing.
func (a *Adapter) Run(ctx context.Context, file int, argv []string, path string, cause adapter.Cause) error {
	if len(argv) == 0 {
		return nil
	}

	argv = slices.Clone(argv)
	for i := range argv {
		argv[i] = strings.ReplaceAll(argv[i], config.CandidateArg, path)
	}

	var env command.Environment
	if a.variables != nil {
		env = a.variables(ctx)
	}
	env.Variables = slices.Concat(os.Environ(), env.Variables, a.Environment(file, cause))
	out, err := env.Run(ctx, a.cfg.Files[file].Timeout, argv)
	a.warnings = command.Warnings(out)
	return err
}

// CheckWith adds variables to the environment of checks. It calls the function for each check.
func (a *Adapter) CheckWith(variables func(context.Context) command.Environment) {
	a.variables = variables
}

// Warnings returns the warnings of the last successful check.
func (a *Adapter) Warnings() []string { return a.warnings }

// Environment returns the variables for checks and commands.
func (a *Adapter) Environment(file int, cause adapter.Cause) []string {
	return []string{
		"LBSYNC_TARGET=" + a.cfg.ID(),
		"LBSYNC_FILE=" + a.cfg.Files[file].Dest,
		"LBSYNC_HASH=" + cause.Hash,
		"LBSYNC_REASON=" + cause.Reason,
	}
}

// Read identifies the process in the pid file, if one is configured.
func (a *Adapter) Read(context.Context) (adapter.Actual, error) {
	if a.cfg.Reload.PIDFile == "" {
		return adapter.Actual{}, nil
	}
	p, err := reload.Identify(a.cfg.Reload.PIDFile, a.cfg.Reload.Signal)
	if errors.Is(err, reload.ErrUnknown) {
		return adapter.Actual{}, nil
	}
	return adapter.Actual{Instance: p.Instance, Started: p.Started}, err
}

// Plan returns an empty plan.
func (a *Adapter) Plan(adapter.Pools, adapter.Actual) adapter.Plan { return adapter.Plan{} }

// Apply does nothing.
func (a *Adapter) Apply(context.Context, []adapter.Command, func(adapter.Command, error)) error {
	return nil
}

// Reload runs the command or sends the signal. With a pid file, it waits for a new worker.
func (a *Adapter) Reload(ctx context.Context, cause adapter.Cause) error {
	r := a.cfg.Reload
	ctx, cancel := context.WithTimeout(ctx, r.Timeout)
	defer cancel()
	run := func(ctx context.Context) error {
		_, err := command.Run(ctx, r.Timeout, r.Command, a.Environment(0, cause)...)
		return err
	}
	switch {
	case len(r.Command) > 0 && r.PIDFile != "":
		return reload.Verified(ctx, r.PIDFile, run)
	case len(r.Command) > 0:
		return run(ctx)
	case r.PIDFile != "":
		return reload.Signal(ctx, r.PIDFile, r.Signal)
	default:
		return nil
	}
}

// Lint returns no advice.
func (a *Adapter) Lint() []string { return nil }
