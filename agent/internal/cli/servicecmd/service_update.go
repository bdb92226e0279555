package servicecmd

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os/exec"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/cli"
	"github.com/gossip/gossip/agent/internal/cli/output"
)

// drainFlags defines the options of 'service update' and 'service drain -wait'. note begins their help.
func drainFlags(fs *flag.FlagSet, req *api.ServiceUpdateRequest, note string) {
	fs.IntVar(&req.MinHealthy, "min-healthy", 1, "`N`: "+note+"number of other instances that must serve (default 1)")
	fs.DurationVar(&req.Wait, "min-healthy-timeout", time.Minute,
		"`TIME`: "+note+"maximum wait for these instances; 0 refuses at once (default 1m)")
	fs.DurationVar(&req.Drain, "drain", time.Second,
		"`TIME`: "+note+"minimum time of the drain, for clients of DNS and HTTP (default 1s)")
	fs.DurationVar(&req.BalancerTimeout, "balancer-timeout", api.DefaultBalancerTimeout,
		"`TIME`: "+note+"maximum wait for the load balancers (default 2m)")
	fs.DurationVar(&req.Timeout, "timeout", api.DefaultUpdateTimeout,
		"`TIME`: "+note+"maximum time of all steps together (default 10m)")
	fs.BoolVar(&req.Force, "force", false, note+"continue if load balancers do not confirm, or the agent appears isolated")
}

func checkDrainFlags(req api.ServiceUpdateRequest) error {
	switch {
	case req.MinHealthy < 0 || req.Wait < 0 || req.Drain < 0:
		return cli.Usagef("-min-healthy, -min-healthy-timeout and -drain must not be negative")
	case req.Timeout <= 0 || req.BalancerTimeout <= 0:
		return cli.Usagef("-timeout and -balancer-timeout must be more than 0")
	case req.Drain >= req.Timeout && !req.NoDrain:
		return cli.Usagef("-drain (%v) must be less than -timeout (%v)", req.Drain, req.Timeout)
	}
	return nil
}

// checkWaitFlags rejects options of 'service drain' that have no effect without -wait.
func checkWaitFlags(fs *flag.FlagSet, wait bool, req api.ServiceUpdateRequest) (err error) {
	if wait {
		return checkDrainFlags(req)
	}
	waiting := flag.NewFlagSet("", flag.ContinueOnError)
	drainFlags(waiting, &req, "")
	fs.Visit(func(f *flag.Flag) {
		if waiting.Lookup(f.Name) != nil {
			err = cli.Usagef("-%s requires -wait", f.Name)
		}
	})
	return err
}

// switchAndWait starts or ends a drain, and waits for the load balancers.
func switchAndWait(
	ctx context.Context, c *cli.Env, cl *client.Client, order api.ServiceMaintenanceRequest, req api.ServiceUpdateRequest,
) error {
	req.Service = order.ID
	req.Action = api.UpdateResume
	if order.On {
		req.Action = api.UpdateDrain
	}
	_, err := updateService(ctx, c, cl, req, nil)
	return err
}

// updateResult is the JSON of 'service update'.
type updateResult struct {
	Service  string       `json:"service"`
	Took     api.Duration `json:"seconds"`
	Warnings []string     `json:"warnings"`
}

// updateService carries out a request, and prints its progress to standard error. change runs the
// user's command; it is nil if the request only starts or ends a drain.
func updateService(
	ctx context.Context, c *cli.Env, cl *client.Client, req api.ServiceUpdateRequest, change func(context.Context) error,
) (updateResult, error) {
	result := updateResult{Service: req.Service, Warnings: []string{}}
	start := time.Now()
	err := cl.ServiceUpdate(ctx, req, change, func(r api.ServiceUpdateRecord) {
		if r.Step == api.UpdateWarning {
			result.Warnings = append(result.Warnings, r.Text)
			c.Warnf("%s", output.Clean(r.Text))
		} else if r.Text != "" {
			c.Reportf("%s\n", output.Clean(r.Text))
		}
	})
	result.Took = api.Duration(time.Since(start).Round(time.Millisecond))
	return result, err
}

func serviceUpdateCommand() *cli.Command {
	return &cli.Command{
		Name:     "service update",
		Args:     "[options] name -- command [args]",
		Synopsis: "Restart or change a service without failed requests",
		Help: `Drain the instances of a service on this agent, and wait until they get no traffic. Then run the
command, wait for passing checks, end the drain, and wait until the load balancers use the instances.

    gossip service update web -- systemctl restart web

The command must return only when the old process has stopped. Otherwise the old process passes the
checks, and the restart happens in traffic. 'systemctl restart' waits; with --no-block it does not,
and neither does 'kill'.

If several hosts run this command, at most a quarter of the instances are updated at once, and at
least one. The others wait, and their -timeout begins with their turn. With -min-healthy 0 or
-no-drain, this limit does not apply.

Exit code 0 means that the instances serve, and that no check is worse than before. If the command
fails or is interrupted, the drain ends, and the instances get traffic as soon as their checks pass
again. If the agent is lost, the drain ends and the command is stopped.`,
		Setup: func(c *cli.Env, fs *flag.FlagSet) cli.Action {
			r := c.RequestFlags(fs)
			req := api.ServiceUpdateRequest{Queue: true}
			drainFlags(fs, &req, "")
			fs.DurationVar(&req.CheckTimeout, "check-timeout", api.DefaultStepTimeout,
				"`TIME`: maximum wait for passing checks after the command (default 1m)")
			var ignored cli.StringList
			fs.Var(&ignored, "ignore-check", cli.IgnoreCheckUsage)
			fs.BoolVar(&req.NoDrain, "no-drain", false, "leave the instances in traffic, as for a graceful reload")

			return func(ctx context.Context, args []string) error {
				if len(args) < 2 || args[0] == "" {
					return cli.Usagef("give the name or ID of a service, then -- and a command")
				}
				if err := checkDrainFlags(req); err != nil {
					return err
				}
				if req.CheckTimeout <= 0 {
					return cli.Usagef("-check-timeout must be more than 0")
				}

				req.Service = args[0]
				req.IgnoreChecks = api.ListOf(ignored...)
				const fault = "Error updating service"
				if _, err := exec.LookPath(args[1]); err != nil {
					return cli.Failed(fault, fmt.Errorf("%w; nothing was changed", err))
				}

				return r.Run(ctx, fault, func(cl *client.Client) (any, string, error) {
					result, err := updateService(ctx, c, cl, req, func(ctx context.Context) error {
						return runChange(ctx, c, args[1:], *r.Format)
					})
					text := fmt.Sprintf("%s is updated and serves (%v)\n", output.Clean(req.Service), time.Duration(result.Took))
					return result, text, err
				})
			}
		},
	}
}

// runChange runs the command of an update. When ctx ends, it stops the command before the agent
// ends the drain.
func runChange(ctx context.Context, c *cli.Env, argv []string, f cli.Format) error {
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...) //nolint:gosec // the user's command
	cmd.Stdin = c.Stdin
	cmd.Stdout = c.Stdout
	cmd.Stderr = c.Stderr
	cmd.WaitDelay = api.UpdateGrace / 2
	if f == cli.FormatJSON {
		cmd.Stdout = c.Stderr // standard output must have only the JSON
	}

	c.Reportf("running %s\n", output.Clean(argv[0]))
	survivors, err := runAttached(ctx, cmd)
	switch {
	case len(survivors) > 0:
		return fmt.Errorf("%s was stopped, but the processes %v still run; end them as root: %w",
			argv[0], survivors, context.Cause(ctx))
	case ctx.Err() != nil:
		return fmt.Errorf("%s was stopped: %w", argv[0], context.Cause(ctx))
	case err != nil && !errors.Is(err, exec.ErrWaitDelay): // programs in the background may keep its output open
		return fmt.Errorf("%s failed: %w", argv[0], err)
	}
	return nil
}
