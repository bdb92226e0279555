package main

import (
	"runtime"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/agenttest"
)

func TestRegisterWithTagsMetaAndWeight(t *testing.T) {
	t.Parallel()
	a := agenttest.Start(t, "a", nil)
	line := "service register -name web -port 80 -tag eu -meta query=a=b -weight 5 -rpc-addr " + a.RPCAddr()
	if code, out := runInProcess(t, nil, strings.Fields(line)...); code != 0 {
		t.Fatal(out)
	}

	local, err := agenttest.Client(t, a).Services(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if s := local[0]; len(s.Tags) != 1 || s.Meta["query"] != "a=b" || s.Weights == nil || s.Weights.Passing != 5 {
		t.Errorf("got %+v", s)
	}
}

func TestOptionsForTagsMetaAndWeight(t *testing.T) {
	t.Parallel()
	if runtime.GOOS != "linux" {
		t.Skip("these are the files of a host with systemd")
	}
	setUp := "service init web -no-start -dry-run -config-dir " + t.TempDir() + " -unit-dir " + t.TempDir()
	for line, want := range map[string]string{
		setUp + " -port 80 -tag a -tag b":                `tags = ["a", "b"]`,
		setUp + " -port 80 -meta team=shop":              `"team" = "shop"`,
		setUp + " -port 80 -weight 5":                    "passing = 5",
		setUp + " -port 80 -weight 0":                    "from 1 to 65535",
		setUp + " -port 80 -tag=":                        "-tag is empty",
		setUp + " -remove -tag a":                        "-remove takes only the name",
		setUp + " -port 80 -prefer-zone 2":               `"gossip-prefer-zone" = "2"`,
		setUp + " -port 80 -prefer-zone 0":               "from 1 to 65535",
		setUp + " -port 80 -meta gossip-prefer-zone=yes": `"yes" is not a number of instances`,
		setUp + " -worker -prefer-zone 1":                "leave out -worker or -prefer-zone",
		setUp + " -worker -weight 5":                     "leave out -worker or -weight",
		"service register -name a -weight 65536":         "from 1 to 65535",
		"service register -name a -meta team":            "want KEY=VALUE",
		"service register -meta team=shop a.json":        "either in one file or with options",
	} {
		if _, out := runInProcess(t, nil, strings.Fields(line)...); !strings.Contains(out, want) {
			t.Errorf("%s: got %q, want %q", line, out, want)
		}
	}
}
