package render_test

import (
	"net/netip"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/lbsync/internal/adapter"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/pool"
	"github.com/gossip/gossip/lbsync/internal/render"
)

// TestTranslations executes the right column of the manual's table for users of consul-template.
func TestTranslations(t *testing.T) {
	t.Setenv("LBSYNC_ZONE", "eu")
	addr := netip.MustParseAddr("10.0.0.1")
	data := render.NewData(config.Target{Services: []string{"web"}}, adapter.Pools{
		Node: pool.Node{Name: "lb-1"},
		Services: adapter.Services{"web": {Name: "web", Servers: []pool.Server{
			{Name: "a", Member: "host-a", Addr: addr, Port: 80, ServiceTags: []string{"eu", "v2"},
				Meta: map[string]string{"version": "2"}, Tags: map[string]string{"rack": "r1"}},
			{Name: "b", Addr: addr, Port: 81, Meta: map[string]string{"version": "1"}},
			{Name: "drained", Addr: addr, Port: 82, ServiceTags: []string{"v2"}, State: pool.Draining},
		}}},
		Entries: []api.Entry{{Key: "app/db/host", Value: []byte("db-1")}, {Key: "app/port", Value: []byte("80")}},
	})

	// By the left column: a template in which CELL stands for the right column, and its output.
	const (
		alone   = "{{CELL}}"
		servers = "{{CELL}}{{.Name}} {{end}}"
		server  = "{{with first .Services.web.Servers}}{{CELL}}{{end}}"
	)
	cases := map[string]struct{ text, want string }{
		`range services`:                {"{{CELL}}{{.Name}}:{{range serving .}} {{.Name}}{{end}}{{end}}", "web: a b"},
		`range service "web"`:           {servers, "a b"},
		`range service "v2.web"`:        {servers, "a"},
		`.Address`:                      {server, "10.0.0.1"},
		`.Node`:                         {server, "host-a"},
		`.Tags`:                         {server, "[eu v2]"},
		`.ServiceMeta.version`:          {server, "2"},
		`.NodeMeta.rack`:                {server, "r1"},
		`byMeta "version" $servers`:     {"{{$servers := ready .Services.web}}{{range CELL}}{{.Key}}={{len .Servers}} {{end}}", "1=1 2=1"},
		`(node).Node.Node`:              {alone, "lb-1"},
		`key "app/port"`:                {alone, "80"},
		`keyOrDefault "app/limit" "10"`: {alone, "10"},
		`range tree "app"`:              {"{{CELL}}{{.Name}}={{.Value}} {{end}}", "db/host=db-1 port=80"},
		`env "ZONE"`:                    {alone, "eu"},
		`toLower "A"`:                   {alone, "a"},
		`toUpper "a"`:                   {alone, "A"},
		`trimSpace " a "`:               {"[{{CELL}}]", "[a]"},
		`replaceAll "." "_" "a.b.c"`:    {alone, "a_b_c"},
		`subtract 2 10`:                 {alone, "8"},
		`multiply 2 10`:                 {alone, "20"},
		`divide 2 10`:                   {alone, "5"},
	}

	page, err := os.ReadFile("../../../docs/reference/lbsync/templates.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "\n## From consul-template")
	rows := regexp.MustCompile("(?m)^\\| `(.*?)` \\| `(.*?)` \\|").FindAllStringSubmatch(section, -1)
	if len(rows) != len(cases) {
		t.Errorf("the table has %d rows, and the test %d", len(rows), len(cases))
	}
	for _, row := range rows {
		tt, known := cases[row[1]]
		tmpl, err := render.Parse("page", strings.ReplaceAll(tt.text, "CELL", row[2]))
		if err != nil || !known {
			t.Errorf("%s: known to the test: %v; %v", row[1], known, err)
			continue
		}
		if got, err := tmpl.Execute(data); err != nil || strings.TrimSpace(string(got)) != tt.want {
			t.Errorf("%s: got %q, %v; want %q", row[2], got, err, tt.want)
		}
	}
}
