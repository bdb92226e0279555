package setup

import (
	"cmp"
	"strings"
	"testing"
)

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
		{name: "statistics on all paths", files: files{mainFile: debianMain + " stats uri /\n stats auth a:b\n"}, refusal: "`stats` lines"},
		{name: "statistics for all clients", files: files{mainFile: debianMain + " stats refresh 5s\n"}, refusal: "`stats` lines"},
		{name: "statistics for a name", files: files{mainFile: debianMain + " stats uri /s\n"}, request: shop, refusal: "`stats` lines"},
		{name: "statistics of the frontend", unit: rhelUnit, refusal: "`stats` lines",
			files: rhel.with(files{mainFile: "defaults\n stats enable\n", "/etc/haproxy/conf.d/a.cfg": "defaults\n"})},
		{name: "statistics of the backend", unit: rhelUnit, files: rhel.with(files{"/etc/haproxy/conf.d/a.cfg": "defaults\n stats enable\n"}), refusal: "`stats` lines"},
		{name: "statistics with a password", files: files{mainFile: debianMain + " stats uri /s\n stats auth a:b\n"}, restart: true, want: usual},
		{name: "statistics of another section", files: files{mainFile: debianMain + "backend s\n stats uri /\n"}, restart: true, want: usual},
		{name: "statistics and TCP", files: files{mainFile: debianMain + " stats uri /\n"}, request: Request{Mode: modeTCP, Listen: anywhere}, restart: true,
			want: usual.with(files{mainFile: "mode tcp"})},
		{name: "statistics and no change", files: setUpByHand.with(files{mainFile: setUpByHand[mainFile] + "defaults\n stats enable\n"})},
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
