package browser

import (
	"fmt"
	"net"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chromedp/chromedp/kb"

	"github.com/gossip/gossip/examples/tests/internal/harnesstest"
)

// nginx runs nginx, and returns its port. The host root.test marks its requests, as the manual says.
// Below /tools/gossip/ is nothing but proxy_pass, so the requests have the rights of the agent's user.
// The host other.test is another site.
func nginx(t *testing.T, a agent) string {
	t.Helper()
	program := harnesstest.Need(t, "nginx")
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	addr := l.Addr().String()
	_ = l.Close()
	_, port, _ := net.SplitHostPort(addr)
	config := fmt.Sprintf(`daemon off; master_process off; pid pid; events {}
		http {
			access_log off;
			client_body_temp_path t; proxy_temp_path t; fastcgi_temp_path t; uwsgi_temp_path t; scgi_temp_path t;
			server {
				listen %[1]s; server_name root.test;
				location / { proxy_pass http://%[2]s:8500; proxy_set_header X-Forwarded-For $remote_addr; }
			}
			server { listen %[1]s default_server; location /tools/gossip/ { proxy_pass http://%[2]s:8500/; } }
			server { listen %[1]s; server_name other.test; default_type text/html; return 200 "another site"; }
		}`, addr, a.host)
	background(t, map[string]string{"nginx.conf": config}, program, "-p", ".", "-c", "nginx.conf", "-e", "stderr")
	eventually(t, func() error {
		conn, err := net.Dial("tcp", addr)
		if err == nil {
			_ = conn.Close()
		}
		return err
	})
	return port
}

// Browsers trust 127.0.0.1 as they trust TLS, and send Sec-Fetch-Site. For other hosts they do not.
func TestBehindNginx(t *testing.T) {
	file := filepath.Join(t.TempDir(), "tokens")
	token := run(t, "token", "new", "oncall", "-level=operate", "-tokens-file="+file)
	a := start(t, []string{"a"}, "-tokens-file="+file, "-event-handler=user:deploy=true")[0]
	port, rpc := nginx(t, a), "-rpc-addr="+a.host+":7373"
	for _, tc := range []struct {
		name, url string
		signIn    bool
	}{
		{"trusted", "http://127.0.0.1:" + port + "/tools/gossip", false},
		{"root", "http://root.test:" + port + "/", true},
		{"path", "http://tools.test:" + port + "/tools/gossip/", true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			p := open(t, tc.url)
			p.sees("Live", "This agent is the only member")
			if tc.signIn {
				p.sees("Read-only")
				p.click("Sign in")
				p.sees("Behind a proxy without TLS")
				p.fill("#token", token+kb.Enter)
				p.sees("Live", "Sign out")
			}
			p.visit("#/events")
			p.sees("Send an event")
			p.do(`window.confirm = () => true`)
			p.fill("#event", "deploy")
			p.fill("#payload", tc.name+kb.Enter)
			p.sees("no handler failed")
			p.until(fmt.Sprintf(`document.querySelector('li.event pre')?.textContent === %q`, tc.name))

			key := tc.name + "//x/../y" // nginx would change it in a path
			p.do(fmt.Sprintf(`location.hash = '#/entries/' + encodeURIComponent(%q)`, key))
			p.sees("There is no entry with this key")
			p.fill("#value", "v1")
			p.click("Save")
			p.sees("2 bytes")
			if got := run(t, "kv", "get", key, rpc); got != "v1" {
				t.Errorf("%s has the value %q, want v1", key, got)
			}
			p.click("Delete")
			p.sees("deleted by a")
		})
	}

	// Without the token, no page can write through the proxy: neither one of another site, nor one
	// whose own name leads to the proxy.
	const write = `/tools/gossip/v1/gossip/entries/put?key=foreign`
	other := open(t, "http://other.test:"+port+"/")
	other.do(`void fetch('http://tools.test:` + port + write + `', {method: 'POST', mode: 'no-cors', body: 'x'}).then(() => { window.done = true; })`)
	other.until(`window.done`)
	same := open(t, "http://tools.test:"+port+"/tools/gossip/")
	same.do(`void fetch('` + write + `', {method: 'POST', headers: {'X-Gossip-Page-Token': 'wrong'}}).then(r => { window.code = r.status; })`)
	same.until(`window.code === 403`)
	if keys := run(t, "kv", "export", rpc); strings.Contains(keys, "foreign") {
		t.Errorf("a page without a token has written an entry: %s", keys)
	}
}
