package deploycmd

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/cli"
	"github.com/gossip/gossip/agent/internal/system/phrase"
	"github.com/gossip/gossip/agent/x/suggest"
)

// Rollout returns the command 'gossip rollout'.
func Rollout() *cli.Command {
	return &cli.Command{
		Name:     "rollout",
		Args:     "<command> [options]",
		Synopsis: "Change an entry in waves, with health gates and rollback",
		Help: `Change one entry, such as a release or a configuration file, a few members at a time. Each member is
drained, runs its entry handlers, and gets traffic again when its checks pass. After a failure, all
members return to the stable value.`,
		Subs: []*cli.Command{
			rolloutControlCommand(api.RolloutAbort, "Return all members to the stable value",
				`Return all members to the stable value, and wait until they have. If the coordinator of the rollout is
lost, this agent takes over.`),
			rolloutListCommand(),
			rolloutControlCommand(api.RolloutPause, "Start no more member updates",
				`Start no more member updates until 'gossip rollout resume'. Members that have begun finish their update,
and a failure still ends the rollout.`),
			rolloutControlCommand(rolloutPromote, "Approve a rollout that waits after -pause-after",
				`Approve a rollout that waits after the wave of -pause-after, and show its progress. The other waves
follow with all their checks. Unlike 'gossip rollout resume', this refuses a rollout that is paused
for another cause, such as a failure.`),
			rolloutControlCommand(api.RolloutResume, "Continue a paused rollout",
				`Continue a paused rollout, and show its progress. This approves a wave, or accepts the cause of the
pause for the rest of the rollout. Failed members are tried again, and members that are down are left
out. If the coordinator of the rollout is lost, this agent takes over.`),
			rolloutControlCommand(api.RolloutSkipWatch, "End the current watch period now",
				`End the current watch period now, and show the progress. The checks still run once more. After the last
wave, the value is then promoted. If no watch runs, nothing changes, and the exit code is 1.`),
			rolloutStartCommand(),
			rolloutStatusCommand(),
			rolloutUndoCommand(),
		},
	}
}

const forceRolloutUsage = "continue where the rollout would refuse or pause to protect traffic"

// rolloutPromote is the command for api.RolloutApprove.
const rolloutPromote = "promote"

// errNeedsApproval ends a command whose rollout has passed so far, and waits for a resume.
const errNeedsApproval = cli.CodeError(2)

// rolloutFlags defines the flags of api.RolloutOptions.
func rolloutFlags(fs *flag.FlagSet) *api.RolloutOptions {
	o := &api.RolloutOptions{Tags: map[string]string{}}
	duration := func(name, usage string, set func(api.Duration)) {
		fs.Func(name, "`TIME`: "+usage, func(text string) error {
			d, err := time.ParseDuration(text)
			if err != nil || (d == 0 && name == "timeout") {
				return errors.New("want a duration such as 30s")
			}
			set(api.Duration(d))
			return nil
		})
	}

	fs.StringVar(&o.Service, "service", "", "`NAME`: select the members with this service; drain and check only it")
	fs.Var((*cli.StringList)(&o.ServiceTags), "service-tag", "`TAG`: select instances with this tag; may be repeated")
	fs.Var(cli.TagMap(o.Tags), "tag", "`KEY=VALUE`: select members with this tag; may be repeated")
	fs.Func("node", "`NAME,...`: select members by name; may be repeated", func(text string) error {
		if text == "" {
			return errors.New("name a member")
		}
		o.Members = append(o.Members, strings.Split(text, ",")...)
		return nil
	})

	fs.StringVar(&o.Waves, "waves", "",
		"`LIST`: cumulative numbers or percentages of members (default "+api.DefaultRolloutWaves+")")
	fs.StringVar(&o.MaxUnavailable, "max-unavailable", "",
		"`N|N%`: maximum number of members that update at the same time, at least 1 (default "+api.DefaultRolloutMaxUnavailable+")")
	fs.StringVar(&o.By, "by", "", "`TAG`: finish one value of this member tag at a time")
	fs.StringVar(&o.OnFailure, "on-failure", "", "`rollback|pause`: action after a failure (default rollback)")
	fs.BoolVar(&o.NoDrain, "no-drain", false, "keep members in traffic, for changes without a restart")
	fs.Var((*cli.StringList)(&o.IgnoreChecks), "ignore-check", cli.IgnoreCheckUsage)
	const pauseUsage = "`N`: wait for 'gossip rollout resume' after wave N; the exit code is then 2"
	fs.Func("pause-after", pauseUsage, func(text string) (err error) {
		o.PauseAfter, err = strconv.Atoi(text)
		if err != nil || o.PauseAfter < 1 {
			return errors.New("want the number of a wave, from 1")
		}
		return nil
	})
	fs.StringVar(&o.MaxErrors, "max-errors", "",
		"`N%`: fail if HAProxy counts a larger share of errors for updated members (default 5% with -service)")
	fs.BoolVar(&o.Force, "force", false, forceRolloutUsage)

	duration("watch", "time for which updated members must stay healthy after each wave (default 10s)", func(d api.Duration) {
		o.Watch = &d
	})
	duration("drain", "minimum time of each drain, for clients of DNS and HTTP (default 1s)", func(d api.Duration) {
		o.Drain = &d
	})
	duration("timeout", "maximum time for the handlers and checks of one member (default 2m)", func(d api.Duration) {
		o.Timeout = d
	})
	return o
}

func detachFlag(fs *flag.FlagSet) *bool {
	return fs.Bool("detach", false, "return at once; 'gossip rollout status -follow' waits for the result")
}

func rolloutStartCommand() *cli.Command {
	return &cli.Command{
		Name:     "rollout start",
		Args:     "[options] key value|@file|-",
		Synopsis: "Start a rollout and show its progress",
		Help: `Roll a value out to the members that -service, -tag and -node select. The key keeps its stable value
until all of them have passed; then all other members get the new one, too. The exit code is 0 only
after that promotion. The agent coordinates the rollout, which continues if you interrupt this command.

  gossip rollout start release/web v42 -service web -waves 1,25%,100% -watch 30s
  gossip rollout start app/nginx.conf @nginx.conf -service proxy -no-drain`,
		Setup: func(c *cli.Env, fs *flag.FlagSet) cli.Action {
			r := c.RequestFlags(fs)
			options := rolloutFlags(fs)
			detach := detachFlag(fs)
			dryRun := fs.Bool("dry-run", false, "print the plan and change nothing")

			return func(ctx context.Context, args []string) error {
				if len(args) != 2 {
					return cli.Usagef("give a key and a value, @FILE, or -")
				}
				if options.Service == "" && len(options.Tags) == 0 && len(options.Members) == 0 {
					return cli.Usagef("no member is selected: use -service, -tag or -node")
				}

				value, err := c.ReadValue(args[1])
				if err != nil {
					return err
				}
				if len(value) == 0 {
					if !strings.HasPrefix(args[1], "@") { // an unset variable, or a failed command in a pipe
						return cli.Usagef("the value is empty; if that is intended, give @%s", os.DevNull)
					}
					c.Warnf("the file %s is empty", cli.InputName(args[1]))
				}

				req := api.RolloutStartRequest{
					Key:      args[0],
					Value:    value,
					Options:  *options,
					DryRun:   *dryRun,
					SudoUser: c.Getenv("SUDO_USER"),
				}
				return runRollout(ctx, r, rolloutCall{
					fault:  "Error starting the rollout",
					follow: !*detach && !*dryRun,
					goal:   api.RolloutPromoted,
					intro:  planText,
					send: func(cl *client.Client) (api.Rollout, error) {
						if err := cli.CheckNewKey(ctx, cl, req.Key); err != nil {
							return api.Rollout{}, err
						}
						return cl.RolloutStart(ctx, req)
					},
				})
			}
		},
	}
}

func rolloutUndoCommand() *cli.Command {
	return &cli.Command{
		Name:     "rollout undo",
		Args:     "[options] key|id",
		Synopsis: "Roll the previous value out",
		Help: `Roll out the value that a key had before its latest promotion, with the options of that rollout
except -pause-after and -max-errors. To end a rollout that still runs, use 'gossip rollout abort'.`,
		Setup: func(c *cli.Env, fs *flag.FlagSet) cli.Action {
			r := c.RequestFlags(fs)
			detach := detachFlag(fs)
			req := api.RolloutUndoRequest{SudoUser: c.Getenv("SUDO_USER")}
			fs.StringVar(&req.ID, "id", "", "`ID`: the rollout to undo; required after a rollback or another undo")
			fs.BoolVar(&req.Force, "force", false, forceRolloutUsage)
			fs.BoolVar(&req.DryRun, "dry-run", false, "print the plan and change nothing")

			return func(ctx context.Context, args []string) error {
				if len(args) != 1 || args[0] == "" {
					return cli.Usagef("name one key, or the ID of a rollout")
				}
				return runRollout(ctx, r, rolloutCall{
					fault:  "Error starting the rollout",
					follow: !*detach && !req.DryRun,
					goal:   api.RolloutPromoted,
					intro:  planText,
					send: func(cl *client.Client) (api.Rollout, error) {
						var err error
						if req.Key, req.ID, err = nameRollout(ctx, cl, args[0], req.ID); err != nil {
							return api.Rollout{}, err
						}
						return cl.RolloutUndo(ctx, req)
					},
				})
			}
		},
	}
}

// rolloutControlCommand returns a subcommand that sends one order to a running rollout, and then
// follows it. name is the action in the API, except for rolloutPromote.
func rolloutControlCommand(name, synopsis, help string) *cli.Command {
	return &cli.Command{
		Name:     "rollout " + name,
		Args:     "[options] key|id",
		Synopsis: synopsis,
		Help:     help,
		Setup: func(c *cli.Env, fs *flag.FlagSet) cli.Action {
			r := c.RequestFlags(fs)
			detach := new(true) // a pause always returns at once
			if name != api.RolloutPause {
				detach = detachFlag(fs)
			}

			goal := api.RolloutPromoted
			order := name
			switch name {
			case api.RolloutAbort:
				goal = api.RolloutRolledBack
			case rolloutPromote:
				order = api.RolloutApprove
			}

			return func(ctx context.Context, args []string) error {
				if len(args) != 1 || args[0] == "" {
					return cli.Usagef("name the key or the ID of the rollout")
				}
				return runRollout(ctx, r, rolloutCall{
					fault:  "Error changing the rollout",
					follow: !*detach,
					goal:   goal,
					send: func(cl *client.Client) (api.Rollout, error) {
						key, id, err := nameRollout(ctx, cl, args[0], "")
						if err != nil {
							return api.Rollout{}, err
						}
						return cl.RolloutControl(ctx, api.RolloutControlRequest{Key: key, ID: id, Action: order})
					},
				})
			}
		},
	}
}

func findRollout(ctx context.Context, cl *client.Client, name, flagID string) (api.Rollout, error) {
	key, id, err := nameRollout(ctx, cl, name, flagID)
	if err != nil {
		return api.Rollout{}, err
	}
	return cl.RolloutStatus(ctx, api.RolloutStatusRequest{Key: key, ID: id})
}

// nameRollout returns the key and the ID that an argument and -id select. The argument is a key,
// unless it is the ID of a rollout, and no rollout has it as its key.
func nameRollout(ctx context.Context, cl *client.Client, name, flagID string) (key, id string, err error) {
	mayBeID := strings.Trim(name, "0123456789abcdef") == ""
	if flagID != "" || !mayBeID {
		return name, flagID, nil
	}

	list, err := cl.RolloutList(ctx, "")
	if _, refused := errors.AsType[*client.RemoteError](err); refused && !errors.Is(err, client.ErrUnsupported) {
		return name, "", nil // the request for the key reports its own result
	}

	i := slices.IndexFunc(list, func(r api.Rollout) bool { return r.ID == name })
	if i < 0 || slices.ContainsFunc(list, func(r api.Rollout) bool { return r.Key == name }) {
		return name, "", err
	}
	return list[i].Key, name, nil
}

func rolloutStatusCommand() *cli.Command {
	return &cli.Command{
		Name:     "rollout status",
		Args:     "[options] key|id",
		Synopsis: "Show the present or latest rollout of a key",
		Help: `Show the present or latest rollout of a key, or the one with an ID, and the state of each member.
With -follow, the exit code is 0 only after the promotion.`,
		Setup: func(c *cli.Env, fs *flag.FlagSet) cli.Action {
			r := c.RequestFlags(fs)
			follow := fs.Bool("follow", false, "show the progress until the rollout ends or is paused")
			id := fs.String("id", "", "`ID`: show this rollout of 'gossip rollout ls'")
			return func(ctx context.Context, args []string) error {
				name := cli.ArgumentAt(args, 0)
				if len(args) > 1 || (name == "" && *id == "") {
					return cli.Usagef("name one key or ID; '%s' lists all rollouts",
						suggest.Command("gossip rollout ls"))
				}
				return runRollout(ctx, r, rolloutCall{
					fault:  "Error reading the rollout",
					follow: *follow,
					goal:   api.RolloutPromoted,
					send:   func(cl *client.Client) (api.Rollout, error) { return findRollout(ctx, cl, name, *id) },
				})
			}
		},
	}
}

func rolloutListCommand() *cli.Command {
	return &cli.Command{
		Name:     "rollout ls",
		Args:     "[options] [key]",
		Synopsis: "List running and past rollouts",
		Help: `List the rollouts of a key, or all, newest first. Of those that have ended, the agents keep the
last 20, and the last 3 of each key.`,
		Setup: func(c *cli.Env, fs *flag.FlagSet) cli.Action {
			r := c.RequestFlags(fs)
			return func(ctx context.Context, args []string) error {
				if len(args) > 1 {
					return cli.Usagef("give one key, or none to list all rollouts")
				}
				return r.Run(ctx, "Error listing rollouts", func(cl *client.Client) (any, string, error) {
					list, err := cl.RolloutList(ctx, cli.ArgumentAt(args, 0))
					return api.RolloutListResponse{Rollouts: append([]api.Rollout{}, list...)}, rolloutListText(list), err
				})
			}
		},
	}
}

// rolloutCall is a request whose response is a rollout.
type rolloutCall struct {
	fault  string // prefix of errors
	send   func(*client.Client) (api.Rollout, error)
	intro  func(api.Rollout) string // printed in place of the status, and before the progress
	follow bool
	goal   api.RolloutState // for exit code 0 after following
}

// runRollout sends the request of call, and prints the rollout that the agent returns. With
// call.follow, it then shows the progress until the rollout ends or is paused.
func runRollout(ctx context.Context, r cli.Request, call rolloutCall) error {
	// When a rollout is followed as JSON, its last state must be the only output. To keep r.run from
	// printing the first response as JSON, switch to the text format, and give it an empty text.
	followAsJSON := call.follow && *r.Format == cli.FormatJSON
	if followAsJSON {
		r.Format = new(cli.FormatText)
	}

	var first api.Rollout
	err := r.Run(ctx, call.fault, func(cl *client.Client) (_ any, text string, err error) {
		first, err = call.send(cl)
		switch {
		case err != nil || followAsJSON:
			// There is nothing to print.
		case call.intro != nil:
			text = call.intro(first)
		case !call.follow:
			text = rolloutText(first)
		}
		return first, text, err
	})
	if err != nil || !call.follow {
		return err
	}

	if followAsJSON {
		return followRollout(ctx, r, first, call.goal, nil)
	}
	display := newProgress(r.Env.Stdout, r.Env.Getenv)
	if call.intro != nil {
		display.warned = first.Warnings // the intro has printed them
	}
	return followRollout(ctx, r, first, call.goal, display)
}

// followRollout shows the progress of a rollout until it ends or is paused. If display is nil, it
// prints only the last state, as JSON. It fails unless the rollout reaches goal.
func followRollout(ctx context.Context, r cli.Request, first api.Rollout, goal api.RolloutState, display *progress) error {
	cfg, err := r.Config()
	if err != nil {
		return err
	}

	var show func(api.Rollout)
	if display != nil {
		show = display.show
	}
	last, err := client.FollowRollout(ctx, cfg, first.ID, show)
	id := phrase.Argument(first.ID, "ID")
	switch {
	case ctx.Err() != nil:
		return fmt.Errorf("interrupted, but the rollout continues; see '%s' and '%s'",
			suggest.Command("gossip rollout status -follow", id),
			r.Env.User().Command("gossip rollout abort", id))
	case err != nil:
		return fmt.Errorf("%w; run '%s' on another agent",
			err, suggest.Command("gossip rollout status", id))
	}

	var printErr error
	if display == nil {
		printErr = r.Env.PrintJSON(last)
	}

	text, ok := rolloutResult(last, goal, r.Env.User())
	switch {
	case last.NeedsApproval:
		fmt.Fprint(r.Env.Stderr, text)
		return errNeedsApproval
	case !ok:
		fmt.Fprint(r.Env.Stderr, text)
		return cli.ErrSilent
	case display != nil:
		return r.Env.Printf("%s", text)
	}
	return printErr
}
