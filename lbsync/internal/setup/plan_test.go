package setup

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/gossip/gossip/lbsync/internal/haproxy/conf"
)

// The units of the distributions, as "systemctl show" prints them.
const (
	debianUnit = `MainPID=7
ExecStart={ path=/usr/sbin/haproxy ; argv[]=/usr/sbin/haproxy -Ws -f $CONFIG -p $PIDFILE $EXTRAOPTS ; ignore_errors=no ; pid=7 }
Environment=CONFIG=/etc/haproxy/haproxy.cfg PIDFILE=/run/haproxy.pid "EXTRAOPTS=-S /run/haproxy-master.sock"
EnvironmentFiles=/etc/default/haproxy (ignore_errors=yes)
EnvironmentFiles=/etc/sysconfig/haproxy (ignore_errors=yes)
LoadState=loaded
`
	rhelUnit = `ExecStart={ path=/usr/sbin/haproxy ; argv[]=/usr/sbin/haproxy -Ws -f $CONFIG -f $CFGDIR -p $PIDFILE $OPTIONS ; ignore_errors=no }
Environment=CONFIG=/etc/haproxy/haproxy.cfg PIDFILE=/run/haproxy.pid CFGDIR=/etc/haproxy/conf.d
EnvironmentFiles=/etc/sysconfig/haproxy (ignore_errors=yes)
LoadState=loaded
`
	nginxUnit = `PIDFile=/run/nginx.pid
ExecStart={ path=/usr/sbin/nginx ; argv[]=/usr/sbin/nginx -g daemon on; master_process on; ; ignore_errors=no }
LoadState=loaded
`
)

const (
	ownFile    = "/etc/gossip/lbsync.hcl"
	mainFile   = "/etc/haproxy/haproxy.cfg"
	envFile    = "/etc/default/haproxy"
	debianMain = "global\n\tstats socket /run/haproxy/admin.sock mode 660 level admin\ndefaults\n\tmode http\n"
	rhelMain   = "global\n    stats socket /var/lib/haproxy/stats\nfrontend main\n    bind *:5000\n"
	nginxMain  = "/etc/nginx/nginx.conf"
	nginxSite  = "/etc/nginx/sites-enabled/default"
	welcome    = "server {\n listen 80 default_server;\n listen [::]:80 default_server;\n # listen 443 ssl;\n root /var/www/html;\n server_name _;\n location / { try_files $uri $uri/ =404; }\n}\n"

	byHand = `source "gossip" {}
service "web" {}
target "haproxy" "lb" {
  config = "/etc/haproxy/haproxy.cfg"
  file { dest = "/etc/haproxy/gen.cfg" }
  runtime { socket = "/run/haproxy/admin.sock" }
  reload { master = "/run/haproxy-master.sock" }
  backend "web" { service = "web" }
}
`
)

type files map[string]string

var setUpByHand = files{
	ownFile: byHand, envFile: `EXTRAOPTS="-S /run/haproxy-master.sock -f /etc/haproxy/gen.cfg"`,
	mainFile:               debianMain + "frontend www\n bind *:80\n default_backend web\n",
	"/etc/haproxy/gen.cfg": "# gossip-lbsync\nbackend web\n", "/etc/haproxy/gen.cfg.state": "1\n",
}

func (f files) with(more files) files {
	all := maps.Clone(f)
	maps.Copy(all, more)
	return all
}

var shop = Request{Hosts: []string{"shop.test"}, Cert: "/etc/ssl/shop.pem"}

type planCase struct {
	name    string
	request Request // without the defaults of the test
	unit    string
	stopped bool
	noIPv6  bool
	version string // as "nginx -v" prints it
	files   files
	want    files // a part of each file that changes
	restart bool
	refusal string
}

// plan plans for a load balancer that was started with the files.
func (c planCase) plan(t *testing.T, have files) (*plan, error) {
	t.Helper()
	r := c.request
	r.Service, r.Listen, r.Config = cmp.Or(r.Service, "web"), cmp.Or(r.Listen, ":80"), cmp.Or(r.Config, ownFile)
	if err := r.Check(); err != nil {
		t.Fatal(err)
	}
	disk, dump := fstest.MapFS{}, ""
	for _, path := range slices.Sorted(maps.Keys(have)) {
		disk[inFS(path)] = &fstest.MapFile{Data: []byte(have[path])}
		if text := fmt.Sprintf("# configuration file %s:\n%s\n", path, have[path]); path == nginxMain {
			dump = text + dump
		} else if strings.HasPrefix(path, "/etc/nginx/") {
			dump += text
		}
	}
	f := facts{Request: r, files: disk, unit: parseUnit(r.Unit, c.unit), ipv6: !c.noIPv6, cert: keyPair{r.Cert, r.Cert}, tlsPort: httpsPort, certbotPort: certbotPort}
	f.http2 = http2FormOf(c.version)
	f.knowsOption = func(string) bool { return true }
	env, err := readEnvironment(disk, f.unit)
	if err != nil {
		t.Fatal(err)
	}
	if !c.stopped {
		f.runningArgv = env.argv()
	}
	if r.Kind == "nginx" {
		return planNginx(t.Context(), f, func(context.Context, time.Duration, string) (string, error) { return dump, nil })
	}
	return planHAProxy(f)
}

// check also checks that a plan only adds, and that a second one changes nothing.
func (c planCase) check(t *testing.T, base files) {
	have := base.with(c.files)
	p, err := c.plan(t, have)
	if c.refusal != "" || err != nil {
		if err == nil || c.refusal == "" || !strings.Contains(err.Error(), c.refusal) {
			t.Fatalf("got %v, want %q", err, c.refusal)
		}
		return
	}
	if p.restart != c.restart {
		t.Errorf("restart is %v", p.restart)
	}
	changed := files{}
	for _, ch := range p.changes() {
		changed[ch.path] = string(ch.next)
		rest := ch.next
		for _, b := range ch.old {
			i := slices.Index(rest, b)
			if i < 0 {
				t.Fatalf("%s loses content:\n%s", ch.path, ch.next)
			}
			rest = rest[i+1:]
		}
		if _, ok := c.want[ch.path]; !ok && ch.old != nil {
			t.Errorf("unexpected change:\n%s", ch.diff())
		}
	}
	for path, want := range c.want {
		if got, ok := changed[path]; !ok || !strings.Contains(got, want) {
			t.Errorf("%s becomes %q, want %q in it", path, got, want)
		}
	}
	changed[p.generated.path] = "# gossip-lbsync\n" + map[string]string{"haproxy": "backend " + cmp.Or(c.request.Name, c.request.Service, "web"),
		"nginx": "upstream " + cmp.Or(c.request.Name, c.request.Service, "web") + " {}"}[c.request.Kind]
	if p, err = c.plan(t, have.with(changed)); err != nil || len(p.changes()) > 0 || p.restart {
		t.Errorf("the second plan: %+v, %v", p, err)
	}
}

func TestPlanHAProxy(t *testing.T) {
	t.Parallel()
	frontend := "frontend web-80\n    mode http\n    bind :80\n    bind :::80 v6only\n    option"
	options := "\nEXTRAOPTS=\"-S /run/haproxy-master.sock -f /etc/haproxy/lbsync.cfg\"\n"
	usual := files{mainFile: frontend, envFile: options}
	busy := files{mainFile: debianMain + "listen old\n bind 10.0.0.1:81\n"}
	rhel := files{mainFile: rhelMain, "/etc/haproxy/conf.d/.keep": ""}
	for _, c := range []planCase{
		{name: "Debian", restart: true, want: usual.with(files{ownFile: `reload { master = "/run/haproxy-master.sock" }`})},
		{name: "-unit", request: Request{Unit: "lb"}, restart: true, want: usual.with(files{ownFile: `unit   = "lb"`})},
		{name: "too large", files: files{mainFile: debianMain + strings.Repeat("# comment\n", 1<<21)}, refusal: "haproxy.cfg is larger than 16 MiB"},
		{name: "with clients", files: busy, refusal: "closes the connections of listen old; when that is acceptable, add -restart"},
		{name: "with clients and -restart", files: busy, request: Request{Restart: true}, restart: true, want: usual},
		{name: "stopped", files: busy, stopped: true, want: usual},
		{name: "RHEL", unit: rhelUnit, files: rhel, want: files{
			mainFile: "global\n    stats socket /var/lib/haproxy/haproxy-lbsync.sock mode 600 level admin\n",
			ownFile:  `file { dest = "/etc/haproxy/conf.d/lbsync.cfg" }` + "\n" + `  runtime { socket = "/var/lib/haproxy/haproxy-lbsync.sock" }` + "\n" + `  reload { pid_file = "/run/haproxy.pid" }`}},
		{name: "further files", unit: rhelUnit, files: rhel.with(files{"/etc/haproxy/conf.d/x.cfg": "backend x\n", "/etc/haproxy/conf.d/web.off": "backend web\n"}),
			want: files{mainFile: frontend, ownFile: `"-f", "/etc/haproxy/haproxy.cfg", "-f", "{candidate}", "-f", "/etc/haproxy/conf.d/x.cfg"]`}},
		{name: "only a directory", files: files{envFile: "CONFIG=/srv/lb", "/srv/lb/main.cfg": debianMain}, want: files{"/srv/lb/main.cfg": frontend, ownFile: `"/srv/lb/lbsync.cfg"`}},
		{name: "own options", restart: true, files: files{envFile: "EXTRAOPTS=-x\n  EXTRAOPTS='-de' \"-m \\\n16\"\n#EXTRAOPTS=no"},
			want: files{mainFile: frontend, envFile: "\nEXTRAOPTS=\"-de -m 16 -f /etc/haproxy/lbsync.cfg\"\n", ownFile: `pid_file = "/run/haproxy.pid"`}},
		{name: "options in the later file", restart: true, files: files{"/etc/sysconfig/haproxy": "EXTRAOPTS=-de\n"},
			want: files{mainFile: frontend, "/etc/sysconfig/haproxy": `"-de -f /etc/haproxy/lbsync.cfg"`}},
		{name: "a unit without options", unit: strings.Replace(debianUnit, " $EXTRAOPTS", "", 1), refusal: "add `-f /etc/haproxy/lbsync.cfg` to its command line"},
		{name: "relative path", files: files{envFile: "CONFIG=haproxy.cfg"}, refusal: "relative path"},
		{name: "CRLF without a final newline", restart: true, files: files{mainFile: "global\r\n stats socket /s level admin", envFile: "CONFIG=\"" + mainFile + "\"\r\n"},
			want: files{mainFile: "admin\r\n\r\n" + passingMark + "\r\nfrontend web-80\r\n", envFile: "lbsync.cfg\"\r\n"}},
		{name: "IPv6", request: Request{Listen: "[::1]:80"}, restart: true, want: usual.with(files{mainFile: "bind ::1:80\n"})},
		{name: "without IPv6", noIPv6: true, restart: true, want: usual.with(files{mainFile: "bind :80\n    option"})},
		{name: "only IPv4", request: Request{Listen: "0.0.0.0:80"}, restart: true, want: usual.with(files{mainFile: "bind :80\n    option"})},
		{name: "port of an IPv6 address", files: files{mainFile: "frontend a\n bind fd00::1:80\n"}, refusal: "uses port 80"},
		{name: "name of a frontend", files: files{mainFile: debianMain + "frontend web\n bind :81\n"}, refusal: "has a frontend web already; choose another name with -name"},
		{name: "name of defaults", files: files{mainFile: debianMain + "defaults web\n"}, refusal: "-name"},
		{name: "existing backend with the name of a frontend", files: setUpByHand.with(files{mainFile: strings.Replace(setUpByHand[mainFile], "www", "web", 1)})},
		{name: "checks of defaults", files: files{mainFile: debianMain + " default-server port 8008 check-ssl agent-check observe layer7\n"}, restart: true,
			want: usual.with(files{ownFile: `"default-server port 0 observe none no-check-ssl no-agent-check"`})},
		{name: "address of checks", files: files{mainFile: debianMain + " default-server addr 10.0.0.1\n"}, refusal: "would inherit `default-server addr 10.0.0.1`"},
		{name: "defaults after the generated file", unit: rhelUnit, files: rhel.with(files{"/etc/haproxy/conf.d/x.cfg": "defaults\n default-server addr 10.0.0.1\n"}),
			want: files{mainFile: frontend}},
		{name: "port of a frontend", files: busy, request: Request{Listen: ":81"}, refusal: "listen old of haproxy uses port 81"},
		{name: "port of an IPv6 wildcard", files: files{mainFile: "frontend a\n bind :::80 v4v6\n"}, refusal: "uses port 80"},
		{name: "same port, other address", files: busy, stopped: true, request: Request{Listen: "10.0.0.2:81"}, want: usual.with(files{mainFile: "bind 10.0.0.2:81\n"})},
		{name: "name of a backend", files: files{mainFile: debianMain + "backend web\n"}, refusal: "choose another name with -name"},
		{name: "-name", files: files{mainFile: debianMain + "backend web\nbackend new-80\n"}, request: Request{Name: "new"}, restart: true,
			want: usual.with(files{mainFile: "frontend new-80-2\n", ownFile: "backend \"new\" {\n    service = \"web\""})},
		{name: "name for a frontend of the user", files: setUpByHand, request: shop, refusal: "init cannot extend it"},
		{name: "port 443 of the user", files: files{mainFile: "frontend a\n bind :443\n"}, request: shop, refusal: "frontend a of haproxy uses port 443"},
		{name: "another mode", files: setUpByHand, request: Request{Mode: modeTCP}, refusal: "has the mode http"},
		{name: "set up by hand", files: setUpByHand},
		{name: "second service", files: setUpByHand, request: Request{Service: "api", Listen: ":81"},
			want: files{mainFile: "frontend api-81", ownFile: "  }\n}\n\nservice \"api\" {\n  failover = true\n"}},
		{name: "byte order mark and CRLF", files: setUpByHand.with(files{ownFile: "\ufeff" + strings.ReplaceAll(strings.TrimSpace(byHand), "\n", "\r\n")}),
			request: Request{Service: "api", Listen: ":81"}, want: files{mainFile: "", ownFile: "\"web\" }\r\n  backend \"api\" {\r\n"}},
		{name: "second port", files: setUpByHand, request: Request{Listen: ":81"}, want: files{mainFile: "frontend web-81"}},
		{name: "name of another service", files: setUpByHand, request: Request{Service: "api", Name: "web"}, refusal: "uses the name web for service web"},
		{name: "only a source", files: files{ownFile: `source "gossip" { address = "10.0.0.1:7373" }`}, restart: true, want: usual.with(files{ownFile: "7373\" }\n\nservice"})},
		{name: "invalid configuration", files: files{ownFile: byHand + "mistake = 1\n"}, refusal: "lbsync.hcl:10"},
		{name: "UTF-16", files: files{ownFile: "\xff\xfe#\x00"}, refusal: "not in UTF-8"},
		{name: "JSON", request: Request{Config: "/etc/gossip/lbsync.json"}, refusal: "only HCL"},
		{name: "template", files: setUpByHand.with(files{
			ownFile: strings.Replace(byHand, `file { dest = "/etc/haproxy/gen.cfg" }`, "file {\ndest = \"/etc/haproxy/gen.cfg\"\ntemplate = \"t\"\n}", 1)}), refusal: "has a template"},
		{name: "no reload block", files: setUpByHand.with(files{ownFile: strings.Replace(byHand, "reload {", "# {", 1)}), refusal: "has no reload block"},
		{name: "file of the user", files: files{"/etc/haproxy/lbsync.cfg": "backend x\n"}, refusal: "was not written by gossip-lbsync"},
		{name: "after a purge", files: files{"/etc/haproxy/lbsync.cfg": "# gossip-lbsync\nbackend api\n"}, refusal: "has servers for api"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			c.request.Kind, c.unit = "haproxy", cmp.Or(c.unit, debianUnit)
			c.check(t, files{mainFile: debianMain, envFile: "#EXTRAOPTS=\"-de -m 16\"\n"})
		})
	}
}

func TestPlanNginx(t *testing.T) {
	t.Parallel()
	const site = "/etc/nginx/conf.d/zz-web-80.conf"
	both := files{site: "    listen 80;\n    listen [::]:80;\n    server_name \"\" ~^;"}
	for _, c := range []planCase{
		{name: "Debian", want: both.with(files{ownFile: `reload { pid_file = "/run/nginx.pid" }`})},
		{name: "after all other sites", files: files{nginxMain: "http { include conf.d/*.conf; include /etc/nginx/sites-enabled/*; }"},
			want: files{"/etc/nginx/sites-enabled/zz-web-80.conf": "proxy_pass http://web;", ownFile: "/etc/nginx/conf.d/lbsync.conf"}},
		{name: "free port", request: Request{Listen: ":81"}, want: files{"/etc/nginx/conf.d/zz-web-81.conf": "listen 81;\n    listen [::]:81;\n    server_name"}},
		{name: "without IPv6", noIPv6: true, request: Request{Listen: ":81"}, want: files{"/etc/nginx/conf.d/zz-web-81.conf": "listen 81;\n    server_name"}},
		{name: "other site only on IPv4", files: files{nginxSite: "server { listen 80; }"}, request: Request{TakeOver: true}, want: files{site: "listen 80;\n    server_name"}},
		{name: "other site only on IPv6", files: files{nginxSite: "server { listen [::]:80; }"}, refusal: "-take-over"},
		{name: "default site with content", files: files{"/var/www/html/shop.html": ""}, refusal: "a site in " + nginxSite + " uses port 80 already; choose another -listen. With -take-over"},
		{name: "edited default site", files: files{nginxSite: strings.Replace(welcome, "try_files", "fastcgi_pass", 1)}, refusal: "-take-over"},
		{name: "-take-over", files: files{"/var/www/html/shop.html": ""}, request: Request{TakeOver: true}, want: both},
		{name: "RHEL", files: files{nginxSite: "", nginxMain: "http { include conf.d/*.conf; server { listen 80; listen [::]:80; server_name _; include default.d/*.conf; } }"},
			request: Request{TakeOver: true}, want: both},
		{name: "site without listen", files: files{nginxSite: `server { return 200 "a;}#"; }`}, refusal: "uses port 80"},
		{name: "part of a wildcard", request: Request{Listen: "10.0.0.1:80", TakeOver: true}, refusal: "uses port 80"},
		{name: "TLS", files: files{nginxSite: "server { listen 443 ssl; }"}, request: Request{Listen: ":443", TakeOver: true}, refusal: "uses port 443"},
		{name: "TLS on another port", files: files{nginxSite: "server { listen *:80; listen 443 ssl; }"}, request: Request{TakeOver: true}, want: files{site: "listen 80;"}},
		{name: "port of another service", files: files{nginxSite: `server { listen 80; server_name "" ~^; }`}, request: Request{TakeOver: true}, refusal: "uses port 80"},
		{name: "name of an upstream", files: files{nginxSite: "upstream Web { server a; }"}, refusal: "choose another with -name"},
		{name: "name of a host", files: files{nginxSite: "server { listen 81; location / { proxy_pass http://web:90/${x}; } }"}, refusal: "choose another with -name"},
		{name: "name of a file", files: files{site: "# mine"}, want: files{"/etc/nginx/conf.d/zz-web-80-2.conf": "proxy_pass http://web;"}},
		{name: "without conf.d", files: files{nginxMain: "http {}"}, refusal: "nginx does not read /etc/nginx/conf.d/lbsync.conf"},
		{name: "name beside a site", request: shop, files: files{"/var/www/html/shop.html": ""}, want: files{"/etc/nginx/conf.d/zz-shop.test-80.conf": "listen [::]:443 ssl http2;", "/etc/nginx/conf.d/zz-unknown-names-80.conf": "server {\n    listen 443"}},
		{name: "name beside HTTPS", request: shop, files: files{nginxSite: "server { listen 443 ssl default_server; }"}, want: files{"/etc/nginx/conf.d/zz-shop.test-80.conf": "listen 443 ssl;\n    server_name"}},
		{name: "HTTP/2 of 1.25.0", request: shop, version: "nginx version: nginx/1.25.0", want: files{"/etc/nginx/conf.d/zz-shop.test-80.conf": "443 ssl http2;\n    server_name"}},
		{name: "HTTP/2 of 1.26", request: shop, version: "nginx version: nginx/1.26.3 (Ubuntu)", want: files{"/etc/nginx/conf.d/zz-shop.test-80.conf": "443 ssl;\n    http2 on;"}},
		{name: "cache and buffers for all sites", files: files{nginxMain: "http { proxy_cache all; include conf.d/*.conf; }", "/etc/nginx/conf.d/own.conf": "proxy_buffer_size 64k;"},
			want: files{site: "tries 3;\n    # Add"}},
		{name: "buffers of another site", files: files{nginxSite: "server { listen 81; proxy_buffer_size 8k; }"}, want: files{site: largeHeadersLine}},
		{name: "name of another site", request: shop, files: files{nginxSite: "server { server_name Shop.test; }"}, refusal: "has the name shop.test already"},
		{name: "name before the default site", request: shop, files: files{nginxSite: "server { listen 80; }"}, refusal: "add default_server"},
		{name: "plain HTTP on 443", request: shop, files: files{nginxSite: "server { listen 443; }"}, refusal: "another protocol"},
		{name: "-dir", files: files{nginxMain: "http { include http.d/*.conf; }"}, request: Request{Dir: "/etc/nginx/http.d"}, want: files{"/etc/nginx/http.d/zz-web-80.conf": "", ownFile: "/etc/nginx/http.d/lbsync.conf"}},
		{name: "beside HAProxy", files: files{ownFile: byHand}, want: both.with(files{ownFile: "}\n\ntarget \"nginx\" \"edge\" {"})},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			c.request.Kind, c.unit = "nginx", nginxUnit
			c.check(t, files{nginxMain: "http { include conf.d/*.conf; }", nginxSite: welcome, "/var/www/html/index.nginx-debian.html": ""})
		})
	}
}

// The manual shows what init writes. Users copy it for services that they set up by hand.
func TestManualHasDefaults(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../../docs/load-balancers.md")
	r := Request{Name: "web", Service: "web"}
	backend, _ := backendBlock(r, conf.Section{})
	for _, block := range []string{serviceBlock(r.Service, modeHTTP), backend, upstreamBlock(r)} {
		if !strings.Contains(string(page), block) {
			t.Errorf("the page lacks (%v):\n%s", err, block)
		}
	}
}

func TestRemedyNamesSELinux(t *testing.T) {
	t.Parallel()
	for kind, boolean := range map[string]string{"haproxy": "haproxy_connect_any", "nginx": "httpd_can_network_connect"} {
		for mode, want := range map[string]bool{"1": true, "0": false} {
			f := facts{Request: Request{Kind: kind}, files: fstest.MapFS{"sys/fs/selinux/enforce": {Data: []byte(mode)}}}
			if got := f.remedy(); strings.Contains(got, boolean) != want {
				t.Errorf("%s with enforce = %s: %s", kind, mode, got)
			}
		}
	}
}
