package cli

import (
	"errors"
	"flag"
	"fmt"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/cli/output"
)

// Format is the value of -format.
type Format string

// The values of -format.
const (
	FormatText Format = "text"
	FormatJSON Format = "json"
)

// FormatFlag defines -format. The value is checked before anything is done.
func FormatFlag(fs *flag.FlagSet) *Format {
	f := FormatText
	fs.Func("format", "`text|json`: output format (default text)", func(v string) error {
		f = Format(v)
		switch f {
		case FormatText, FormatJSON:
			return nil
		}
		return errors.New("want text or json")
	})
	return &f
}

// TagMap is a flag of KEY=VALUE that may be repeated.
type TagMap map[string]string

func (m TagMap) String() string { return output.Pairs(m) }

// Set adds one KEY=VALUE.
func (m TagMap) Set(v string) error {
	key, value, ok := strings.Cut(v, "=")
	if !ok || key == "" {
		return errors.New("want KEY=VALUE")
	}
	m[key] = value
	return nil
}

// StringList is a flag that may be repeated.
type StringList []string

func (l *StringList) String() string { return strings.Join(*l, ",") }

// Set appends one value.
func (l *StringList) Set(v string) error {
	*l = append(*l, v)
	return nil
}

// optionalDuration is a flag with an optional value: -wait, -wait=30s.
type optionalDuration struct {
	d     time.Duration // 0 if the flag is not given
	alone time.Duration // what the flag means without a value
	limit time.Duration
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
	if err != nil || d <= 0 || d > o.limit {
		return fmt.Errorf("want a duration above 0 and up to %v, such as 30s", o.limit)
	}
	o.d = d
	return nil
}

// CheckWait rejects -wait 30s, which would make 30s the name of an event or key.
func CheckWait(wait time.Duration, name, what string) error {
	if _, err := time.ParseDuration(name); err == nil && wait > 0 {
		return Usagef("%q would be the name of the %s; to wait so long, write -wait=%s", name, what, name)
	}
	return nil
}

// WaitFlag defines -wait for an entry. Its value is optional. Without the flag, the duration is 0.
func WaitFlag(fs *flag.FlagSet) *time.Duration { return waitFlag(fs, api.MaxReceiptWait) }

// EventWaitFlag is WaitFlag for an event.
func EventWaitFlag(fs *flag.FlagSet) *time.Duration { return waitFlag(fs, api.MaxEventWait) }

func waitFlag(fs *flag.FlagSet, limit time.Duration) *time.Duration {
	o := &optionalDuration{alone: api.DefaultReceiptWait, limit: limit}
	fs.Var(o, "wait", "wait for the results of all members, and show them; without a TIME, at most 10s")
	return &o.d
}

// IgnoreCheckUsage describes -ignore-check, for all commands that have a health gate.
const IgnoreCheckUsage = "`CHECK`: ID or name of a check that may become worse; may be repeated"
