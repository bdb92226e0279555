package main

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
)

func eventCommand() *command {
	return &command{
		name:     "event",
		args:     "[options] name [payload]",
		synopsis: "Send a user event to all members",
		help: `Send a user event to all members, with an optional payload. Each member runs its handlers for this
event.

With -wait, wait until all members have handled the event, and show the result of each member. If
a live member did not receive the event, fails before it reports a result, or a handler failed, the
exit code is 1. An isolated agent does not send the event. Members that run Serf do not report
results. They are listed as unknown.`,
		setup: func(c *cli, fs *flag.FlagSet) action {
			r := c.requestFlags(fs)
			coalesce := fs.Bool("coalesce", true,
				"if several events with this name arrive within a second, run handlers only for the last one (default true)")
			wait := waitFlag(fs)

			return func(ctx context.Context, args []string) error {
				name, payload, err := nameAndPayload("an event", args)
				if err != nil {
					return err
				}
				if err := checkWait(*wait, name, "event"); err != nil {
					return err
				}

				return r.run(ctx, "Error sending event", func(cl *client.Client) (any, string, error) {
					sent := fmt.Sprintf("Event '%s' dispatched! Coalescing enabled: %v\n", name, *coalesce)
					if *wait == 0 {
						err := cl.UserEvent(ctx, name, payload, *coalesce)
						return map[string]any{"event": name, "coalesce": *coalesce}, sent, err
					}

					resp, err := cl.EventReceipts(ctx, api.EventReceiptsRequest{
						Name:     name,
						Payload:  payload,
						Coalesce: *coalesce,
						Wait:     *wait,
					})
					resp.OK = handled(resp)
					if resp.NoHandler() {
						c.warnf("no live member has a handler for the event %q", name)
					}
					if err == nil && !resp.OK {
						err = errSilent
					}

					value := struct {
						Event    string `json:"event"`
						Coalesce bool   `json:"coalesce"`
						api.EventReceiptsResponse
					}{name, *coalesce, resp}
					return value, sent + c.receiptsText(resp), err
				})
			}
		},
	}
}

// handled reports whether both the agent and its receipts show success.
func handled(resp api.EventReceiptsResponse) bool {
	return resp.OK && len(resp.Receipts) > 0 &&
		!slices.ContainsFunc(resp.Receipts, func(r api.EventReceipt) bool { return !r.Acceptable() })
}

// optionalDuration is a flag with an optional value: -wait, -wait=30s.
type optionalDuration struct {
	d     time.Duration // 0 if the flag is not given
	alone time.Duration // what the flag means without a value
}

func (o *optionalDuration) String() string { return "" }

// Placeholder returns what the help shows in place of the value.
func (o *optionalDuration) Placeholder() string { return "[=TIME]" }

// IsBoolFlag makes package flag accept the flag without a value, which is then "true".
func (o *optionalDuration) IsBoolFlag() bool { return true }

func (o *optionalDuration) Set(v string) error {
	switch v {
	case "true":
		o.d = o.alone
		return nil
	case "false":
		o.d = 0
		return nil
	}
	d, err := time.ParseDuration(v)
	if err != nil || d <= 0 || d > api.MaxReceiptWait {
		return fmt.Errorf("want a duration above 0 and up to %v, such as 30s", api.MaxReceiptWait)
	}
	o.d = d
	return nil
}

// checkWait rejects -wait 30s, which would make 30s the name of an event or key.
func checkWait(wait time.Duration, name, what string) error {
	if _, err := time.ParseDuration(name); err == nil && wait > 0 {
		return usagef("%q would be the name of the %s; to wait so long, write -wait=%s", name, what, name)
	}
	return nil
}

func waitFlag(fs *flag.FlagSet) *time.Duration {
	o := &optionalDuration{alone: api.DefaultReceiptWait}
	fs.Var(o, "wait", "wait for the results of all members, and show them; without a TIME, at most 10s")
	return &o.d
}

// receiptWords describes each status.
var receiptWords = map[string]string{
	api.ReceiptOK:         "handled",
	api.ReceiptNoHandler:  "received; no handler",
	api.ReceiptSuperseded: "received; replaced by a newer event of this name",
	api.ReceiptWaiting:    "received; handlers have not started yet",
	api.ReceiptRunning:    "received; handlers are still running",
	api.ReceiptFailed:     "a handler failed",
	api.ReceiptLost:       "received, but dropped: too many events",
	api.ReceiptMissing:    "not received",
	api.ReceiptSilent:     "does not answer, or its answer cannot be read",
	api.ReceiptGone:       "left in the meantime",
	api.ReceiptDied:       "restarted or failed before it reported a result; its handlers may have run",
	api.ReceiptUnknown:    "no result: runs Serf or another version of gossip",
}

// receiptsText returns a table with the result of each member, and a summary.
func (st style) receiptsText(resp api.EventReceiptsResponse) string {
	var rows [][]string
	received := 0
	expected := 0 // members that should have received the event, and can report it
	unknown := 0
	for _, r := range resp.Receipts {
		rows = append(rows, []string{clean(r.Node), clean(r.Status), shortDuration(r.Took), receiptDetail(r)})
		switch r.Status {
		case api.ReceiptUnknown:
			unknown++
		case api.ReceiptGone:
			// The member has left in the meantime, so it does not count.
		case api.ReceiptMissing, api.ReceiptSilent, api.ReceiptDied:
			// The member has given no final result. If it has reported handlers, it did get the event.
			expected++
			if len(r.Handlers) > 0 {
				received++
			}
		default:
			// Each other status that this program knows means that the event has arrived.
			expected++
			if receiptWords[r.Status] != "" {
				received++
			}
		}
	}

	var b strings.Builder
	fmt.Fprintf(&b, "%s\n", st.table(rows, "MEMBER", "STATUS", "TIME", "DETAILS"))
	if len(resp.Down) > 0 {
		fmt.Fprintf(&b, "Down before the event, and not counted: %s\n", clean(strings.Join(resp.Down, ", ")))
	}

	fmt.Fprintf(&b, "%d of %d members received it", received, expected)
	if unknown > 0 {
		fmt.Fprintf(&b, ", %d unknown", unknown)
	}
	verdict := "success"
	if !resp.OK {
		verdict = "failure"
	}
	fmt.Fprintf(&b, "; %s after %s\n", verdict, shortDuration(resp.Took))
	return b.String()
}

// receiptDetail describes the result of one member: the handlers that failed or have not finished,
// and how many succeeded.
func receiptDetail(r api.EventReceipt) string {
	var problems []string
	successes := 0
	for _, h := range r.Handlers {
		switch h.State {
		case api.HandlerOK:
			successes++
		case api.HandlerFailed:
			text := fmt.Sprintf("%s: %s after %s", clean(h.Command), clean(cmp.Or(h.Error, "failed")), shortDuration(h.Took))
			if h.Output != "" {
				text += ": " + clean(h.Output)
			}
			problems = append(problems, text)
		default:
			problems = append(problems, fmt.Sprintf("%s: %s", clean(h.Command), clean(h.State)))
		}
	}
	if r.More > 0 {
		problems = append(problems, fmt.Sprintf("and %d more", r.More))
	}

	text := cmp.Or(receiptWords[r.Status], "the result cannot be read; upgrade this program and its agent")
	if successes > 0 {
		text += fmt.Sprintf("; %s", succeeded(successes))
	}
	if len(problems) > 0 {
		text += "; " + strings.Join(problems, "; ")
	}
	return text
}

func succeeded(handlers int) string {
	if handlers == 1 {
		return "1 handler succeeded"
	}
	return fmt.Sprintf("%d handlers succeeded", handlers)
}

// shortDuration rounds a duration for display.
func shortDuration[D time.Duration | api.Duration](exact D) string {
	switch d := time.Duration(exact); {
	case d < 10*time.Millisecond:
		return d.Round(100 * time.Microsecond).String()
	case d < time.Second:
		return d.Round(time.Millisecond).String()
	case d < time.Minute:
		return d.Round(10 * time.Millisecond).String()
	default:
		return d.Round(time.Second).String()
	}
}

// nameAndPayload reads the arguments of event and query. payload is nil if it is not given.
func nameAndPayload(what string, args []string) (name string, payload []byte, err error) {
	if len(args) == 0 || args[0] == "" {
		return "", nil, usagef("%s name must be specified", what)
	}
	switch len(args) {
	case 1:
		return args[0], nil, nil
	case 2:
		return args[0], []byte(args[1]), nil
	}
	return "", nil, usagef("too many command line arguments, only a name and payload must be specified")
}
