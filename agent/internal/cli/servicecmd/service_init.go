package servicecmd

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math"
	"os"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/cli"
	"github.com/gossip/gossip/agent/internal/cli/output"
	"github.com/gossip/gossip/agent/internal/deploy/install"
	"github.com/gossip/gossip/agent/internal/deploy/serviceinit"
	"github.com/gossip/gossip/agent/internal/setup"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/agent/x/suggest"
)

// serviceInitCommand returns the command 'gossip service init'.
// setup/service_plan.go decides its settings, and deploy/serviceinit/plan.go its installer.
func serviceInitCommand() *cli.Command {
	return &cli.Command{
		Name:     "service init",
		Args:     "[options] NAME",
		Synopsis: "Publish a program of this host as a service, with a health check",
		Help: `Publish a program of this host as a service, with a health check at the address that clients use.
DNS and the load balancers list it while the check passes. Running the command again changes nothing.

    sudo gossip service init web -port 80 -check /
    sudo gossip service init memcached -port 11211

With -check https://NAME/PATH, the check still asks this instance in plain HTTP. It sends the name and
the scheme in headers, as the load balancer does.

The options replace those of an earlier run, so repeat each -tag, -meta, -weight and -prefer-zone
that should stay. To give the service further checks, define it in a file instead.

The rest is for deploys. With -compose or -run, 'gossip deploy' can install the releases of the service
on this host. For a service that is defined in a file, leave out -port and -check.

    sudo gossip service init web -port 8080 -check /health -compose /srv/web/compose.yaml
    sudo gossip service init jobs -worker -run /usr/local/bin/install-jobs -unit jobs
    sudo gossip service init site -port 80 -dir /etc/nginx/conf.d -unit nginx -key-file site.host-key

With -smoke, a deploy stops if that page worked before its install, and fails afterwards. Unlike
the check, it is requested only in deploys, so choose a page that uses the database. Without -smoke,
a service with -check gets a more tolerant test of /.

With a key from 'gossip service keygen', releases can bring files, also the Compose file. To add a
key to a service that is set up, use only its name and -key-file.

If the cluster has a release, the command installs it. An instance that gets traffic is drained for
that, and hosts take turns.`,
		Options: cli.OptionsFirst(
			[]string{"port", "check", "tag", "meta", "weight", "prefer-zone", "remove", "dry-run", "no-start", "config-dir", "format"},
			"Options for deploys"),
		Setup: func(c *cli.Env, fs *flag.FlagSet) cli.Action {
			var o serviceinit.Options
			o.Note = func(text string) { fmt.Fprintln(c.Stderr, output.OneLine(errors.New(text))) }
			form := cli.FormatFlag(fs)

			port := fs.Uint("port", 0, "`PORT`: port of the service")
			fs.StringVar(&o.Check, "check", "",
				"`PATH`: check this path by HTTP, such as /health, or https://NAME/health (default: only connect to the port)")
			details := detailFlags(fs)
			fs.Var((*cli.StringList)(&o.Smoke), "smoke",
				"`PATH`: in a deploy, request this page before the host gets traffic again; may be repeated, up to 8 times")
			fs.BoolVar(&o.Worker, "worker", false,
				"set up a service without a port; it is healthy while its containers or its unit run")
			var files cli.StringList
			fs.Var(&files, "compose", "`FILE`: Compose file in which an image has the tag ${RELEASE}; may be repeated")
			fs.StringVar(&o.Program, "run", "", "`PROGRAM`: run this as root to install a release, which is its argument")
			fs.Var((*cli.StringList)(&o.Units), "unit",
				"`NAME`: with -run or -dir: systemd unit that an install restarts, and that must keep running; may be repeated")
			folderFlags(fs, &o.Dir, &o.FileMode)
			keyFile := fs.String("key-file", "", "`FILE`: add this host key, for releases with files; - is standard input")
			fs.StringVar(&o.RemoveKey, "remove-key", "", "`ID`: remove this host key")

			fs.BoolVar(&o.Force, "force", false,
				"accept that an install changes the mounts, environment or name of a running Compose project")
			fs.BoolVar(&o.Reinstall, "reinstall", false,
				"install the release again on this host; for all hosts, use 'gossip deploy NAME -restart'")
			fs.BoolVar(&o.Remove, "remove", false, "remove the service, its handler and its keys; its programs keep running")
			minHealthy := fs.Int("min-healthy", 0,
				"`N`: number of other instances that must serve during an install (default: three quarters of all, at least 1)")
			fs.DurationVar(&o.Timeout, "timeout", api.DefaultUpdateTimeout,
				"`TIME`: maximum time of an install, with the wait for other hosts (default 10m)")

			fs.BoolVar(&o.DryRun, "dry-run", false, "print the files and change nothing")
			fs.BoolVar(&o.NoStart, "no-start", false, "only write the files")
			fs.BoolVar(&o.NoWait, "no-wait", false,
				"let the agent install the release of a new instance, and retry until it succeeds")
			fs.StringVar(&o.ConfigDir, "config-dir", "", "`DIR`: directory for the settings (default /etc/gossip/agent.d)")
			fs.StringVar(&o.UnitDir, "unit-dir", "", "`DIR`: directory for the systemd units (default /etc/systemd/system)")

			return func(ctx context.Context, args []string) error {
				o.Tags = details.tags
				o.Meta = details.meta
				o.Weight = details.weight
				if len(files) > 0 {
					o.Compose = files[0]
					o.Overrides = files[1:]
				}
				// A script may pass -unit "$UNIT" also for a service that has none.
				o.Units = slices.DeleteFunc(o.Units, func(name string) bool { return name == "" })

				// Without the flag, MinHealthy stays nil, which selects the default.
				fs.Visit(func(f *flag.Flag) {
					if f.Name == "min-healthy" {
						o.MinHealthy = minHealthy
					}
				})

				if len(args) != 1 {
					return cli.Usagef("give the service one name, such as web")
				}
				if err := checkServiceInitOptions(o, *port, *keyFile, *minHealthy); err != nil {
					return err
				}

				// This command has no flags for RPC, so the token comes from the environment.
				rpc := &cli.RPCOptions{Env: c}
				cfg, err := rpc.GivenConfig()
				if err != nil {
					return err
				}
				o.Name = args[0]
				o.Port = uint16(*port)
				o.Token = cfg.AuthKey
				if o.Key, err = readHostKey(c, *keyFile, o.Name); err != nil {
					return err
				}

				result, err := serviceinit.Run(ctx, o)
				if err != nil {
					return serviceInitFailure(c, err)
				}
				return c.Print(*form, map[string]any{
					"service":  o.Name,
					"changed":  len(result.Files) > 0 || result.Installs || result.Renames || result.KeysChanged,
					"files":    result.Files,
					"release":  result.Release,
					"installs": result.Installs,
					"keys":     result.Keys,
				}, hostKeysText(o, result)+serviceInitText(o, result, c.User()))
			}
		},
	}
}

// serviceInitFailure returns the error of the command. If the remedy is a file, it prints both
// itself, because an error has only one line.
func serviceInitFailure(c *cli.Env, err error) error {
	err = cli.Failed("Error setting up the service", err)
	refusal, ok := errors.AsType[*setup.MySQLError](err)
	if !ok {
		return err
	}
	fmt.Fprintf(c.Stderr, "%s\n\n%s", output.OneLine(err), refusal.Remedy())
	return cli.ErrSilent
}

// checkServiceInitOptions rejects options of 'service init' that are out of range, exclude each
// other, or need another option.
func checkServiceInitOptions(o serviceinit.Options, port uint, keyFile string, minHealthy int) error {
	hasPortOrCheck := port != 0 || o.Check != ""
	hasUnitOrProgram := len(o.Units) > 0 || o.Program != ""
	setsInstaller := o.Compose != "" || o.Dir != "" || hasUnitOrProgram
	describesRequests := hasPortOrCheck || len(o.Smoke) > 0
	describesService := describesRequests || o.Worker || o.HasDetails()
	changesKeys := o.RemoveKey != "" || keyFile != ""
	concernsDeploys := setsInstaller || changesKeys || o.Reinstall

	switch {
	case port > math.MaxUint16:
		return cli.Usagef("-port must be from 1 to 65535")
	case o.Compose != "" && o.Program != "":
		return cli.Usagef("-compose and -run exclude each other")
	case o.Remove && (describesService || concernsDeploys):
		return cli.Usagef("-remove takes only the name of the service")
	case len(o.Units) > 0 && o.Program == "" && o.Dir == "":
		return cli.Usagef("-unit needs -run or -dir")
	case o.Dir != "" && (o.Compose != "" || !hasUnitOrProgram):
		return cli.Usagef("-dir needs -unit or -run; with -compose, the files go into the directory of the Compose file")
	case o.FileMode != 0 && o.Dir == "":
		return cli.Usagef("-file-mode needs -dir")
	case o.RemoveKey != "" && o.NoStart:
		return cli.Usagef("-remove-key needs a running agent, so it does not work with -no-start")
	case o.Worker && hasPortOrCheck:
		return cli.Usagef("a worker has no port; leave out -worker, or -port and -check")
	case o.Worker && len(o.Smoke) > 0:
		return cli.Usagef("a worker has no pages; leave out -worker or -smoke")
	case o.Worker && o.Weight != 0:
		return cli.Usagef("a worker gets no traffic; leave out -worker or -weight")
	case o.Worker && o.Meta[service.MetaPreferZone] != "":
		return cli.Usagef("a worker gets no traffic; leave out -worker or -prefer-zone")
	case o.Reinstall && o.NoStart:
		return cli.Usagef("-reinstall needs a running agent, so it does not work with -no-start")
	case o.Timeout <= 0 || minHealthy < 0:
		return cli.Usagef("-timeout must be positive, and -min-healthy must not be negative")
	}
	return nil
}

func folderFlags(fs *flag.FlagSet, dir *string, mode *os.FileMode) {
	fs.StringVar(dir, "dir", "", "`DIR`: write the files of a release here, and then restart -unit, or run the program of -run")
	fs.Func("file-mode", "`MODE`: with -dir: mode of new files (default 600)", func(text string) (err error) {
		*mode, err = install.ParseFileMode(text)
		return err
	})
}

func hostKeysText(o serviceinit.Options, r serviceinit.Result) string {
	if o.Remove || (len(r.Keys) == 0 && !r.KeysChanged) {
		return ""
	}
	return "Keys: " + cmp.Or(strings.Join(r.Keys, ", "), "none, so this host accepts each tag") + "\n"
}

// serviceInitText describes what 'service init' has done or would do, and the next step. r.Instance
// is nil if no agent reports the instance yet, as with -no-start.
func serviceInitText(o serviceinit.Options, r serviceinit.Result, user suggest.User) string {
	switch {
	case o.DryRun:
		return serviceDryRunText(r)
	case o.Remove && len(r.Files) == 0 && !r.KeysChanged:
		return fmt.Sprintf("This command has not set up %s on this host, so nothing was changed.\n", o.Name)
	case o.Remove && o.NoStart:
		return fmt.Sprintf("The files of %s are removed. The agent drops it when it reads its settings again.\n", o.Name)
	case o.Remove:
		return fmt.Sprintf("Removed %s from this host. Its programs keep running.\n", o.Name)
	case r.Instance == nil && r.Deploys:
		return fmt.Sprintf("%s is set up. When the agent has joined its cluster, it installs the release.\n", o.Name)
	case r.Instance == nil:
		return fmt.Sprintf("%s is set up. When the agent has joined its cluster, it gets traffic while its check passes.\n", o.Name)
	}
	return instanceSetUpText(o, r, user)
}

// serviceDryRunText lists the files that 'service init' would change, and the release to install.
func serviceDryRunText(r serviceinit.Result) string {
	var b strings.Builder
	for _, path := range slices.Sorted(maps.Keys(r.Files)) {
		if text := r.Files[path]; text == "" {
			fmt.Fprintf(&b, "Would remove %s\n", path)
		} else {
			fmt.Fprintf(&b, "Would write %s:\n\n%s\n", path, text)
		}
	}
	if r.Installs {
		fmt.Fprintf(&b, "Would install %s\n", output.Clean(r.ID().String()))
	}
	return b.String() + "Dry run: nothing was changed\n"
}

// instanceSetUpText describes the health of the instance after 'service init'. If the service
// awaits its first deploy, the text ends with the command for that.
func instanceSetUpText(o serviceinit.Options, r serviceinit.Result, user suggest.User) string {
	var b strings.Builder
	name := o.Name
	if r.Release != "" {
		name += " " + output.Clean(r.ID().String())
	}
	state, why := service.Classify(service.Node{Status: api.StatusAlive}, r.Instance.Instance)
	switch {
	case state.Usable():
		fmt.Fprintf(&b, "%s is set up, and passes its check.\n", name)
	case r.Worker && r.Release == "": // without a release, the worker has nothing to run yet
		fmt.Fprintf(&b, "%s is set up.\n", name)
	case r.Worker:
		fmt.Fprintf(&b, "%s is set up, but does not pass its check yet: %s\n", name, output.Clean(cmp.Or(r.Instance.Output, why)))
	default:
		if r.Instance.Output != "" {
			why += ": " + r.Instance.Output
		}
		fmt.Fprintf(&b, "%s is set up, but gets no traffic yet: %s\n", name, output.Clean(why))
	}

	awaitsFirstDeploy := r.Deploys && r.Release == ""
	if awaitsFirstDeploy && len(r.Keys) > 0 {
		fmt.Fprintf(&b, "When all its hosts are set up, run: %s\n",
			user.Command("gossip deploy", o.Name, "RELEASE -files DIR -key-file", o.Name+".deploy-key"))
	} else if awaitsFirstDeploy {
		fmt.Fprintf(&b, "When all its hosts are set up, run: %s\n",
			user.Command("gossip deploy", o.Name, "RELEASE"))
	}
	return b.String()
}
