package flags_test

import (
	"flag"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/x/flags"
)

func set() (fs *flag.FlagSet, name *string, wait *bool) {
	fs = flag.NewFlagSet("test", flag.ContinueOnError)
	fs.SetOutput(io.Discard)
	return fs, fs.String("name", "", ""), fs.Bool("wait", false, "")
}

func TestParse(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		args, words, name string
		wait              bool
		err               string
	}{
		{args: ""},
		{args: "deploy -wait", words: "deploy", wait: true},
		{args: "-wait deploy v1", words: "deploy v1", wait: true},
		{args: "deploy -name x v1 --wait=true", words: "deploy v1", name: "x", wait: true},
		{args: "deploy -name=x=y v1", words: "deploy v1", name: "x=y"},
		{args: "deploy -- -wait", words: "deploy -wait"},
		{args: "-- deploy -wait --", words: "deploy -wait --"},
		{args: "deploy -name -- -wait", words: "deploy", name: "--", wait: true},
		{args: "deploy -name -wait", words: "deploy", name: "-wait"},
		{args: "deploy - -wait", words: "deploy -", wait: true},
		{args: "deploy -5", words: "deploy", err: "not defined: -5"},
		{args: "deploy -name", words: "deploy", err: "needs an argument: -name"},
		{args: "deploy -wait=maybe", words: "deploy", err: "invalid boolean value"},
		{args: "deploy --- x", words: "deploy", err: "bad flag syntax"},
	} {
		fs, name, wait := set()
		words, err := flags.Parse(fs, strings.Fields(tt.args))
		if (err == nil) != (tt.err == "") || err != nil && !strings.Contains(err.Error(), tt.err) {
			t.Errorf("%q: error %v, want %q", tt.args, err, tt.err)
		}
		if !slices.Equal(words, strings.Fields(tt.words)) || *name != tt.name || *wait != tt.wait {
			t.Errorf("%q: got %q, -name %q, -wait %v", tt.args, words, *name, *wait)
		}
	}
}

func TestFirst(t *testing.T) {
	t.Parallel()
	for args, want := range map[string]int{
		"": -1, "members": 0, "-wait members": 1, "-name x members": 2, "-name=x members": 1, "-name x": -1, "-- members": -1, "-nope members": 1,
	} {
		fs, _, _ := set()
		if got := flags.First(fs, strings.Fields(args)); got != want {
			t.Errorf("%q: got %d, want %d", args, got, want)
		}
	}
}
