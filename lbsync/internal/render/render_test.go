package render_test

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/lbsync/internal/adapter"
	"github.com/gossip/gossip/lbsync/internal/pool"
	"github.com/gossip/gossip/lbsync/internal/render"
)

func data() render.Data {
	return render.Data{
		Target: struct{ Kind, Name string }{"haproxy", "edge"},
		Node:   pool.Node{Name: "lb-1", Addr: netip.MustParseAddr("10.0.0.9"), Tags: map[string]string{"zone": "eu"}},
		Services: adapter.Services{"web": {Name: "web", Servers: []pool.Server{
			{Name: "a", Addr: netip.MustParseAddr("10.0.0.1"), Port: 80, Weight: 100, Tags: map[string]string{"zone": "eu"}},
			{Name: "b", Addr: netip.MustParseAddr("fd00::2"), Port: 81, Weight: 5, State: pool.Draining,
				Tags: map[string]string{"rack": "r1", "version": "old"}, Meta: map[string]string{"version": "2"}, ServiceTags: []string{"v2"}},
		}}},
		Backends: []render.Backend{{Name: "be", Service: "web"}},
	}
}

func TestExecute(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct{ text, want, err string }{
		"plain":            {"x", "x\n", ""},
		"final newline":    {"x\n", "x\n", ""},
		"nothing":          {"", "", ""},
		"target":           {"{{.Target.Kind}}/{{.Target.Name}}", "haproxy/edge\n", ""},
		"node":             {`{{.Node.Name}} {{.Node.Addr}} {{range where "zone" .Node.Zone .Services.web.Servers}}{{.Name}}{{end}}`, "lb-1 10.0.0.9 a\n", ""},
		"servers":          {"{{range .Services.web.Servers}}{{.Name}} {{.HostPort}} {{.Weight}};{{end}}", "a 10.0.0.1:80 100;b [fd00::2]:81 5;\n", ""},
		"fields":           {"{{range .Services.web.Servers}}{{.ID}} {{.Slot}} {{.Addr}} {{.Port}} {{.Family}} {{.Backup}} {{.Draining}};{{end}}", "0 0 10.0.0.1 80 ipv4 false false;0 0 fd00::2 81 ipv6 false true;\n", ""},
		"no such tag":      {"{{range .Services.web.Servers}}{{.Tags.zone}}{{end}}", "", `no entry for key "zone"`},
		"hold":             {"{{.Services.web.Hold}}{{.Services.web.HoldReason}}", "false\n", ""},
		"zone":             {"{{range .Services.web.Servers}}[{{.Zone}}]{{end}}", "[eu][]\n", ""},
		"meta, tags":       {`{{range .Services.web.Servers | withTag "v2" | where "version" "2"}}{{.Name}} {{tag . "version" ""}} {{tag . "rack" ""}} {{.Meta.version}} {{join "," .ServiceTags}}{{end}}`, "b 2 r1 2 v2\n", ""},
		"where zone":       {`{{range .Services.web.Servers | where "zone" "eu" | limit 3}}{{.Name}}{{end}}`, "a\n", ""},
		"ready":            {"{{range ready .Services.web}}{{.Name}}{{end}}", "a\n", ""},
		"tags":             {`{{range .Services.web.Servers}}{{tag . "zone" "none"}} {{end}}`, "eu none \n", ""},
		"words":            {`{{"a,b" | split "," | join "+" | upper | replace "A" "x" | lower}}`, "x+b\n", ""},
		"json":             {`{{toJSON .Backends | len}}`, "", "\x00"},
		"sort, limit":      {`{{range sortBy "weight" .Services.web.Servers | limit 1}}{{.Name}}{{end}}`, "b\n", ""},
		"where":            {`{{range where "zone" "eu" .Services.web.Servers}}{{.Name}}{{end}}{{range whereNot "family" "ipv4" .Services.web.Servers}}{{.Name}}{{end}}`, "ab\n", ""},
		"group":            {`{{range groupBy "family" .Services.web.Servers}}{{.Key}}:{{range .Servers}}{{.Name}}{{end}} {{end}}`, "ipv4:a ipv6:b \n", ""},
		"first, last":      {`{{(first .Services.web.Servers).Name}}{{(last .Services.web.Servers).Name}}`, "ab\n", ""},
		"first of none":    {`{{first (where "zone" "us" .Services.web.Servers)}}`, "", "there is none"},
		"shuffle":          {`{{len (seededShuffle "lb-1" .Services.web.Servers)}}`, "2\n", ""},
		"defaults":         {`{{default "x" ""}}{{coalesce "" "y" "z"}}{{required "why" "v"}}`, "xyv\n", ""},
		"required":         {`{{required "no zone" ""}}`, "", "no zone"},
		"numbers":          {`{{add 1 2}} {{sub 5 2}} {{mul 2 3}} {{div 7 2}} {{min 1 2}} {{max 1 2}} {{scale 100 256 50}} {{scale 256 100 1}} {{scale 10 20 0}}`, "3 3 6 3 1 2 128 1 0\n", ""},
		"div by zero":      {`{{div 1 0}}`, "", "by zero"},
		"no number":        {`{{add 1 "x"}}`, "", "not a whole number"},
		"text":             {`{{trim "  a "}}{{regexMatch "^a+$" "aaa"}} {{hostport "fd00::1" 80}} {{hashID "web-1"}}`, "atrue [fd00::1]:80 1991751456\n", ""},
		"indent":           {"{{indent 2 \"a\\n\\nb\"}}", "  a\n\n  b\n", ""},
		"quotes":           {"{{quote `a\"b`}} {{haQuote `a'b`}} {{ngxQuote `a\"b`}} {{yamlQuote `a: b`}} {{haTok `a-b`}}", `"a\"b" 'a'\''b' "a\"b" "a: b" a-b` + "\n", ""},
		"no token":         {`{{haTok "a b"}}`, "", "not a plain word"},
		"nginx variable":   {`{{ngxQuote "$host"}}`, "", "dollar"},
		"environment":      {`{{env "PATH"}}`, "", "LBSYNC_"},
		"file outside":     {`{{file "../render.go"}}`, "", "file:"},
		"file":             {`{{len (file "render_test.go") | min 1}}`, "1\n", ""},
		"unknown service":  {`{{service .Services "db"}}`, "", `does not use service "db"`},
		"missing key":      {`{{.Services.db.Name}}`, "", "db"},
		"fails on purpose": {`{{fail "no zone"}}`, "", "no zone"},
		"doubles":          {`{{$x := "aaaaaaaa"}}{{range split "," ",,,,,,,,,,,,,,,,,,,,,,,,,,,,,,,,,,,,,,,,"}}{{$x = printf "%s%s" $x $x}}{{end}}`, "", "larger than"},
		"squares":          {`{{$x := "aaaaaaaa"}}{{range split "," ",,,,,,,"}}{{$x = replace "a" $x $x}}{{end}}`, "", "larger than"},
		"many turns":       {"{{range 100000}}{{end}}{{range $i := 3}}{{$i}}{{if eq $i 1}}{{break}}{{end}}{{else}}x{{end}}{{block \"b\" .}}y{{end}}", "01y\n", ""},
		"endless loop":     {"\n{{range 1000000000}}{{range 1000000000}}{{continue}}{{end}}{{end}}", "", "t.tmpl:2:28: it takes more than 1030000 steps"},
		"endless calls":    {"\n{{define `a`}}{{template `a`}}{{end}}{{template `a`}}", "", "t.tmpl:2:14: templates call each other more than 10000 deep"},
		"deep calls":       {"{{define `a`}}" + strings.Repeat("{{if 1}}", 5000) + "{{template `a`}}" + strings.Repeat("{{end}}", 5001) + "{{template `a`}}", "", "more than 10000 deep"},
		"large join":       {"{{$x := printf `%099999d` 1}}{{join $x (split `` $x)}}", "", "larger than"},
		"large split":      {"{{$x := printf `%0999999d` 1}}{{split `` (print $x $x)}}", "", "more than 1000000 parts"},
		"many calls":       {"{{define `a`}}{{end}}{{range 20000}}{{template `a`}}{{end}}", "", ""},
		"address doubles":  {"{{$x := ``}}{{range 99}}{{$x = hostport $x $x}}{{end}}", "", "larger than"},
		"no such field":    {"{{.Node.Nam}}", "", "field Nam in type node"},
		"wrong type":       {"{{first .Services.web}}", "", "expected list of servers; got service"},
		"too large":        {`{{range split "," ",,,,,,,,,,,,,,,,,,,"}}{{printf "%999999d" 1}}{{end}}`, "", "larger than"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			tmpl, err := render.Parse("t.tmpl", tt.text)
			if err != nil {
				t.Fatal(err)
			}
			tmpl.AllowTime(time.Minute) // the race detector makes steps slow
			got, err := tmpl.Execute(data())
			switch {
			case tt.err == "\x00":
				if err != nil || len(got) < 2 {
					t.Errorf("got %q, %v", got, err)
				}
			case tt.err == "" && (err != nil || string(got) != tt.want):
				t.Errorf("got %q, %v; want %q", got, err, tt.want)
			case tt.err != "" && (err == nil || !strings.Contains(err.Error(), tt.err)):
				t.Errorf("got %v, want %q", err, tt.err)
			}
		})
	}
}

func TestParseError(t *testing.T) {
	t.Parallel()
	if _, err := render.Parse("t.tmpl", "ok\n{{nonsense}}"); err == nil || !strings.Contains(err.Error(), "t.tmpl:2") {
		t.Errorf("got %v", err)
	}
	if _, err := render.Parse("t.tmpl", strings.Repeat("{{1}}", 210_000)); err == nil || !strings.Contains(err.Error(), "larger than 1 MiB together") {
		t.Errorf("many actions: got %v", err)
	}
	for _, action := range []string{"{{if 1}}", "{{- else if 1}}", "{{with 1}}{{range 1}}{{end}}"} {
		_, err := render.Parse("t.tmpl", "{{if 1}}\n"+strings.Repeat(action, 10_001))
		if err == nil || !strings.Contains(err.Error(), "t.tmpl:2: actions are nested more than 10000 deep") {
			t.Errorf("%s: got %v", action, err)
		}
	}
}
