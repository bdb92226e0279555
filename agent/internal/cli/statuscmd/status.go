package statuscmd

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net"
	"runtime"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/backend/problems"
	"github.com/gossip/gossip/agent/internal/cli"
	"github.com/gossip/gossip/agent/x/agentstatus"
)

const statusTimeout = 10 * time.Second

// Status returns the command 'gossip status'.
// It is tested in agent/cmd/gossip/testdata/status.txtar.
func Status() *cli.Command {
	return &cli.Command{
		Name:     "status",
		Args:     cli.OnlyOptions,
		Synopsis: "Show the state of the cluster, and what needs attention",
		Help: `Show the cluster on one screen, as this agent sees it: members, services, deployed values, rollouts,
sites, and what needs attention, with the command that helps. Deployed values are those of keys that
are protected or have been rolled out. A problem of a load balancer, or a container that differs from
its release, appears on all hosts after 30 seconds. Failing requests appear within a minute. Only
HAProxy counts them: behind nginx, they are not counted. To test the network, run 'gossip doctor'.

Exit codes:

  0  no fault; there may be warnings
  1  a fault, a warning that -fail-on names, or no answer from the agent
  2  no fault was found, but a part could not be read, as with a token with a scope`,
		Setup: func(c *cli.Env, fs *flag.FlagSet) cli.Action {
			r := c.RequestFlags(fs)
			all := fs.Bool("all", false, "do not shorten lists and texts")
			timeout := fs.Duration("timeout", statusTimeout, "`TIME`: maximum time to wait for the agent (default 10s)")
			var failOn cli.StringList
			fs.Var(&failOn, "fail-on", "`CODE,...`: also exit with 1 for these warnings, such as members-failed; -format json shows codes")

			return func(ctx context.Context, _ []string) error {
				if *timeout <= 0 {
					return cli.Usagef("-timeout must be above 0")
				}
				failCodes, err := parseFailOn(failOn)
				if err != nil {
					return err
				}
				cfg, err := r.Config()
				if err != nil {
					return err
				}

				facts, err := readStatus(ctx, cfg, *timeout)
				op, isNetError := errors.AsType[*net.OpError](err)
				noAgent := isNetError && op.Op == "dial" && !errors.As(err, new(*net.AddrError))
				if noAgent {
					fmt.Fprintf(c.Stderr, "%s\n%s", cli.WithoutSerf(err), cli.HintsFor(runtime.GOOS).NoAgent())
					return cli.ErrSilent
				}
				if err != nil {
					return err
				}

				report := facts.report()
				if err := c.Print(*r.Format, report, report.text(time.Now(), *all)); err != nil {
					return err
				}
				return report.exitError(failCodes)
			}
		},
	}
}

// answer is the result of one request.
type answer[T any] struct {
	value T
	err   error
}

// statusFacts are the answers of the agent.
type statusFacts struct {
	agent    agentstatus.Status
	nodes    answer[api.MembersResponse]
	versions answer[api.VersionsResponse]
	doctor   answer[api.DoctorResponse]
	stores   answer[problems.Stores]
	rollouts answer[[]api.Rollout] // newest first, with the details of readRollouts
	deployed answer[[]api.Entry]   // a key without a value is Deleted
	deploys  answer[[]api.DeployStatus]
	sites    answer[api.SitesResponse]
	failover answer[api.FailoverListResponse]

	uncounted []string // deployed services whose load balancers count no requests
}

// ask calls f with a connection, and returns its result. After an error, the value is zero.
func ask[T any](ctx context.Context, cfg *statusConfig, f func(*client.Client) (T, error)) (a answer[T]) {
	err := cfg.with(ctx, func(cl *client.Client) (err error) {
		a.value, err = f(cl)
		return err
	})
	if err != nil {
		return answer[T]{err: err}
	}
	return a
}

// readStatus collects the facts for a status. It fails only if the agent does not answer the first
// request. The errors of all others are part of the facts.
func readStatus(ctx context.Context, cfg client.Config, limit time.Duration) (f statusFacts, err error) {
	err = cli.WithAgentFor(ctx, cfg, limit, func(ctx context.Context, cl *client.Client) (err error) {
		if f.agent, err = statsOrHang(ctx, cfg, cl); err != nil {
			return cli.Failed("Error asking agent", err)
		}

		rest := &statusConfig{Config: cfg}
		if cli.OverSSH(cfg.Addr) {
			rest.shared = cl
			defer func() { _ = rest.shared.Close() }()
		}
		f.readRest(ctx, rest)
		if cfg.Addr == api.DefaultAddr {
			f.doctor.value.Local = append(f.doctor.value.Local, examineResolver(ctx, f.agent)...)
		}
		return nil
	})
	return f, err
}

// readRest reads all facts but the statistics, which f must have already. The requests run
// concurrently, unless they share one connection over SSH.
func (f *statusFacts) readRest(ctx context.Context, cfg *statusConfig) {
	asking := requestGroup{serial: cfg.shared != nil}
	asking.Go(func() {
		f.nodes = ask(ctx, cfg, func(cl *client.Client) (resp api.MembersResponse, err error) {
			resp.Members, resp.Confidence, err = cl.Nodes(ctx)
			addOutputs(ctx, cl, resp.Members, "")
			return resp, err
		})
	})
	asking.Go(func() {
		f.versions = ask(ctx, cfg, func(cl *client.Client) (api.VersionsResponse, error) {
			return cl.Versions(ctx, api.VersionsRequest{})
		})
	})
	asking.Go(func() {
		self := api.DoctorRequest{Node: f.agent.Name}
		f.doctor = ask(ctx, cfg, func(cl *client.Client) (api.DoctorResponse, error) { return cl.Doctor(ctx, self) })
	})
	asking.Go(func() {
		f.stores = ask(ctx, cfg, func(cl *client.Client) (problems.Stores, error) {
			resp, err := cl.KVStatus(ctx, api.KVStatusRequest{Wait: problems.StoresWait})
			if err != nil {
				return problems.Stores{}, err
			}

			// If the digest has changed meanwhile, the store is being written, so members may
			// differ.
			after, err := agentstatus.Read(ctx, cl)
			busy := after.Store.Digest != f.agent.Store.Digest
			plain := readPlain(ctx, cl, resp.Members)
			return problems.Stores{KVStatusResponse: resp, Busy: busy, Plain: plain}, err
		})
	})
	asking.Go(func() {
		f.sites = ask(ctx, cfg, func(cl *client.Client) (api.SitesResponse, error) { return cl.Sites(ctx) })
		f.failover = ask(ctx, cfg, func(cl *client.Client) (api.FailoverListResponse, error) {
			return cl.FailoverList(ctx)
		})
	})
	asking.Go(func() {
		f.rollouts = ask(ctx, cfg, func(cl *client.Client) ([]api.Rollout, error) { return readRollouts(ctx, cl) })
		f.deployed = readDeployed(ctx, cfg, f.agent, f.rollouts)
	})

	// readUncounted comes last, because it can leave requests on a shared connection.
	f.deploys = ask(ctx, cfg, func(cl *client.Client) ([]api.DeployStatus, error) { return cl.DeployList(ctx) })
	f.uncounted = readUncounted(ctx, cfg, f.deploys.value)
	asking.Wait()
}
