package deploycmd

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"runtime"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/cli"
	"github.com/gossip/gossip/agent/internal/cli/output"
	"github.com/gossip/gossip/agent/internal/system/phrase"
	"github.com/gossip/gossip/agent/x/suggest"
)

// deployOptions are those of 'rollout start' that 'deploy' has, too.
var deployOptions = []string{"drain", "max-errors", "pause-after", "timeout", "watch", "waves"}

// Deploy returns the command 'gossip deploy'.
func Deploy() *cli.Command {
	return &cli.Command{
		Name:     "deploy",
		Args:     "[options] service [release]",
		Synopsis: "Install a release on the hosts of a service, in waves",
		Help: `Install a release on the hosts of a service, in waves. Each host is drained, installs the release, and
gets traffic again when its checks pass. After a failure, all return to the previous release. Prepare
each host once with 'gossip service init'.

The exit code is 0 only if each host that is up, and not in maintenance, runs the release and passes its
checks, and if fewer than half of the counted requests fail. The deploy continues if this command is
interrupted. Repeating the command follows it, or repairs the hosts that no longer run the release. A deploy
of another release replaces it. Without a release, show what runs where, and the last deploys.

  gossip deploy web v2
  gossip deploy web v2 -files ./deploy -key-file web.deploy-key
  gossip deploy web -undo
  gossip deploy web -restart
  gossip deploy web

-force can lose requests and data. For example, it stops another deploy's migration, or a database
that is not in the release. docs/reference/deploy/force.md lists all guards.

A token for the deploys of one service:

  gossip token new -level write -key deploy/web/release ci-web`,
		Setup: func(c *cli.Env, fs *flag.FlagSet) cli.Action {
			r := c.RequestFlags(fs)

			// Take over some flags of 'rollout start'. Two of them get a help text for deploys.
			all := flag.NewFlagSet("", flag.ContinueOnError)
			options := rolloutFlags(all)
			for _, name := range deployOptions {
				fs.Var(all.Lookup(name).Value, name, all.Lookup(name).Usage)
			}
			fs.Lookup("timeout").Usage = "`TIME`: maximum time for the handlers and checks of one member, " +
				"and to wait for a start (default 2m)"
			fs.Lookup("max-errors").Usage = "`N%`: maximum share of failed requests; " +
				"below 100%, HAProxy must count them (default 5% where it does)"

			req := client.DeployRequest{SudoUser: c.Getenv("SUDO_USER")}
			fs.BoolVar(&options.Force, "force", false, "override the guards that protect traffic and data, and name those that applied")
			fs.BoolVar(&req.DryRun, "dry-run", false, "print the plan and change nothing")
			fs.BoolVar(&req.Undo, "undo", false, "return to the previous release")
			fs.StringVar(&req.UndoID, "id", "",
				"`ID`: with -undo, the deploy to undo; required after a rollback, a restart or another undo")
			fs.BoolVar(&options.Restart, "restart", false,
				"install the present release again, to apply changed files on the hosts")
			fs.StringVar(&req.FilesDir, "files", "",
				"`DIR`: encrypt and sign the files in this directory, and make them part of the release")
			keyFile := fs.String("key-file", "", "`FILE`: deploy key of 'gossip service keygen', or - for standard input")
			showLog := fs.Bool("show-log", false,
				"print the decrypted log of a failure, which can have secrets (default: only on a terminal, unless CI is set)")
			retire := fs.Bool("retire", false, "delete the release of a service that no host has")

			return func(ctx context.Context, args []string) error {
				if err := checkDeployLine(fs, args, req.Undo, options.Restart, *retire); err != nil {
					return err
				}

				req.Service = args[0]
				req.Options = *options
				switch {
				case len(args) == 2:
					req.Release = args[1]
				case *retire:
					return retireDeploy(ctx, r, req.Service)
				case !req.Undo && !options.Restart: // only a service is named
					return showDeploys(ctx, r, req.Service)
				}

				if *keyFile != "" {
					var err error
					if req.Key, err = c.ReadKeyFile(*keyFile); err != nil {
						return err
					}
				}
				if err := req.Check(); err != nil {
					return cli.Usagef("%v", err)
				}
				return runDeploy(ctx, r, req, *showLog)
			}
		},
	}
}

// checkDeployLine rejects arguments that conflict, and options that would have no effect. For
// example, "deploy -force web $TAG" with an unset TAG would only show the status, and so a CI job
// would succeed without a deploy.
func checkDeployLine(fs *flag.FlagSet, args []string, undo, restart, retire bool) (err error) {
	hasRelease := len(args) == 2
	switch {
	case len(args) == 0 || len(args) > 2:
		return cli.Usagef("name a service and a release")
	case hasRelease && undo:
		return cli.Usagef("give a release or -undo, not both")
	case (restart || retire) && (hasRelease || undo), restart && retire:
		return cli.Usagef("give only one of a release, -undo, -restart and -retire")
	}

	installs := hasRelease || undo || restart
	fs.Visit(func(f *flag.Flag) {
		rolloutOption := slices.Contains(deployOptions, f.Name)
		onlyForInstalls := rolloutOption || slices.Contains([]string{"force", "dry-run", "files", "key-file", "show-log"}, f.Name)
		switch {
		case f.Name == "id" && !undo:
			err = cli.Usagef("-id requires -undo")
		case rolloutOption && undo:
			err = cli.Usagef("-undo has the options of the deploy that it undoes; omit -%s", f.Name)
		case onlyForInstalls && !installs:
			err = cli.Usagef("-%s requires a release", f.Name)
		}
	})
	return err
}

func showDeploys(ctx context.Context, r cli.Request, service string) error {
	return r.Run(ctx, "Error reading the deploys", func(cl *client.Client) (any, string, error) {
		s, err := cl.DeployStatus(ctx, service)
		if err != nil {
			return nil, "", err
		}
		if len(s.Hosts) == 0 && len(s.Deploys) == 0 && s.Release == "" {
			return nil, "", errors.New(s.Refusal)
		}
		if *r.Format == cli.FormatText {
			fmt.Fprint(r.Env.Stderr, unobservedText(s.Hosts), otherKeysText(s))
		}
		return s, deployStatusText(s), nil
	})
}

func retireDeploy(ctx context.Context, r cli.Request, service string) error {
	return r.Run(ctx, "Error retiring the service", func(cl *client.Client) (any, string, error) {
		err := cl.DeployRetire(ctx, service)
		return map[string]any{"ok": true, "service": service}, "Deleted the release of " + output.Clean(service) + ".\n", err
	})
}

// deployReport is the JSON of a deploy.
type deployReport struct {
	OK bool `json:"ok"`
	client.DeployResult
	Error string `json:"error,omitempty"`
}

// runDeploy runs a deploy, and prints its progress and result. JSON is also printed after a failure.
func runDeploy(ctx context.Context, r cli.Request, req client.DeployRequest, showLog bool) error {
	// Connect once beforehand, because the errors of WithAgent name the remedy.
	cfg, err := r.Config()
	if err == nil {
		err = cli.WithAgent(ctx, cfg, func(*client.Client) error { return nil })
	}
	if err != nil {
		return errors.New(cli.WithoutSerf(err))
	}

	req.Warn = func(text string) { r.Env.Warnf("%s", text) }
	if *r.Format == cli.FormatText {
		display := &deployDisplay{cli: r.Env, service: req.Service, release: req.Release}
		req.Note = display.note
		req.Progress = display.show
		req.Compared = func(changes []client.FileChange) { display.changes = changes }
	}
	result, err := client.Deploy(ctx, cfg, req)
	err = explainDeployError(ctx, err, cfg, req.Service, r.Env.User())
	if *r.Format == cli.FormatText {
		fmt.Fprint(r.Env.Stderr, overriddenText(result.Overridden, req.DryRun))
	}

	if result.LogDecrypted && !showLog && !readAtTerminal(*r.Format, isTerminal(r.Env.Stderr), r.Env.Getenv) {
		result.Log.Text = ""
	}

	report := deployReport{OK: err == nil, DeployResult: result}
	text := ""
	if err == nil {
		text = deployResultText(result, req.DryRun, r.Env.User())
	} else {
		report.Error = err.Error()
	}
	printErr := r.Env.Print(*r.Format, report, text)
	if err == nil {
		return printErr
	}

	if errors.Is(err, client.ErrNeedsApproval) {
		fmt.Fprintln(r.Env.Stderr, "Paused: "+output.OneLine(err))
		return errNeedsApproval
	}
	if result.Log != nil && *r.Format == cli.FormatText {
		fmt.Fprintf(r.Env.Stderr, "%s\n%s", output.OneLine(cli.Failed("Error", err)), deployLogText(*result.Log))
		return cli.ErrSilent
	}
	return cli.Failed("Error", err)
}

// overriddenText has a line for each guard that -force has overridden.
func overriddenText(guards []api.OverriddenGuard, dryRun bool) string {
	verb := "has overridden"
	if dryRun {
		verb = "would override"
	}

	var b strings.Builder
	for _, g := range guards {
		fmt.Fprintf(&b, "-force %s the guard %s\n", verb, output.Clean(g.String()))
	}
	return b.String()
}

// explainDeployError adds the remedy to the error of a deploy that was interrupted or lacks rights.
// It returns other errors and nil as they are.
func explainDeployError(
	ctx context.Context, err error, cfg client.Config, service string, user suggest.User,
) error {
	name := phrase.Argument(service, "NAME")
	switch {
	case err != nil && ctx.Err() != nil:
		return fmt.Errorf("interrupted, but a deploy that has started continues; "+
			"repeat the command to follow it, or see '%s'", user.Command("gossip deploy", name))
	case errors.Is(err, api.ErrInvalidToken): // it has expired or was revoked during the deploy
		return cli.WithAuthHint(err, cfg)
	case errors.Is(err, client.ErrAuth) && cli.AgentExplains(err):
		return cli.WithAuthHint(err, cfg)
	case errors.Is(err, client.ErrAuth):
		hint := "use " + cli.HintsFor(runtime.GOOS).Sudo + "-token-file with a token of"
		if cfg.AuthKey != "" {
			hint = "the token is valid, but may not deploy " + name + "; create another with"
		}
		return fmt.Errorf("%w (%s '%s')",
			err, hint,
			suggest.Command("gossip token new -level write -key", phrase.Argument(api.DeployKey(service), "KEY"), "NAME"))
	}
	return err
}
