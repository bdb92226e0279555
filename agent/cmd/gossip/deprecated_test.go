package main

import (
	"encoding/json"
	"os"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/flags"
)

func TestCommandLinesOfFirstRelease(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{ // command and arguments; "" is an error
		"dns -dns-addr 127.0.0.1:0":    "dns serve:",
		"dns -members-file export":     "dns serve:",
		"dns -dns-zone a export":       "dns export:",
		"dns":                          "dns:",
		"event scale -1":               "event:scale -1",
		"event -format json scale ---": "event:scale ---",
		"query scale -0.5":             "query:scale -0.5",
		"event scale -- -1":            "event:scale -1",
		"event -- scale -1":            "event:scale -1",
		"event scale -wait=1s":         "event:scale",
		"event scale --":               "event:scale",
		"event scale -waitt":           "",
		"event -1":                     "",
		"why a -1":                     "",
	} {
		c := &cli{getenv: os.Getenv}
		cmd, name, rest, _ := c.choose(strings.Fields(line))
		fs, _ := cmd.prepare(c)
		got := ""
		if words, err := flags.Parse(fs, protectPayload(fs, rest)); err == nil {
			got = name + ":" + strings.Join(words, " ")
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", line, got, want)
		}
	}
}

func TestJSONOfFirstRelease(t *testing.T) {
	t.Parallel()
	b, err := json.Marshal([]any{
		whyJSON("a", api.WhyResponse{Observers: []api.Observer{{Node: "b"}}}),
		hopsJSON([]api.Finding{
			{Check: "agent", Level: api.LevelOK}, {Check: "resolver", Level: api.LevelWarn}, {Check: "system", Level: api.LevelUnknown},
		}),
	})
	for _, want := range []string{
		`"node":"a"`, `"observers":[{"name":"b"`, `"witnesses":[{"name":"b"`,
		`"hop":"agent","level":"ok"`, `"hop":"resolver","level":"warning"`, `"hop":"system","level":"skipped"`,
	} {
		if err != nil || !strings.Contains(string(b), want) {
			t.Errorf("%s lacks %s (%v)", b, want, err)
		}
	}
}

func TestUnreadableReceiptIsNoSuccess(t *testing.T) {
	t.Parallel()
	for _, receipts := range [][]api.EventReceipt{nil, {{Status: ""}}, {{Status: "postponed"}}} {
		resp := api.EventReceiptsResponse{OK: true, Receipts: receipts}
		if text := (style{}).receiptsText(resp); handled(resp) || !strings.Contains(text, "\n0 of ") {
			t.Errorf("%+v counts as success:\n%s", receipts, text)
		}
	}
}
