package setup

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"time"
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

// asHost returns the files as a root directory, and as "nginx -T" prints them.
func (f files) asHost() (fstest.MapFS, string) {
	disk, dump := fstest.MapFS{}, ""
	for _, path := range slices.Sorted(maps.Keys(f)) {
		disk[inFS(path)] = &fstest.MapFile{Data: []byte(f[path])}
		if text := fmt.Sprintf("# configuration file %s:\n%s\n", path, f[path]); path == nginxMain {
			dump = text + dump
		} else if strings.HasPrefix(path, "/etc/nginx/") && !strings.Contains(path, "/.") {
			dump += text
		}
	}
	return disk, dump
}

var shop = Request{Hosts: []string{"shop.test"}, Cert: "/etc/ssl/shop.pem"}

type planCase struct {
	name    string
	request Request // without the defaults of the test
	unit    string
	stopped bool
	noIPv6  bool
	version string // as "nginx -v" prints it
	unknown string // a keyword that HAProxy rejects
	files   files
	want    files // a part of each file that changes
	restart bool
	refusal string
}

// plan plans for a load balancer that was started with the files.
func (c planCase) plan(t *testing.T, have files) (*plan, error) {
	t.Helper()
	needUnix(t)
	r := c.request
	r.Service, r.Listen, r.Config = cmp.Or(r.Service, "web"), cmp.Or(r.Listen, ":80"), cmp.Or(r.Config, ownFile)
	if err := r.Check(); err != nil {
		t.Fatal(err)
	}
	disk, dump := have.asHost()
	f := facts{Request: r, files: disk, unit: parseUnit(r.Unit, c.unit), ipv6: !c.noIPv6, cert: keyPair{r.Cert, r.Cert}, tlsPort: httpsPort, certbotPort: certbotPort}
	f.http2 = http2FormOf(c.version)
	f.knowsLine = func(line string) bool { return c.unknown == "" || !strings.Contains(line, c.unknown) }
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
	for _, record := range []files{nil, {p.written.path: string(p.written.content())}} {
		if p, err := c.plan(t, have.with(changed).with(record)); err != nil || len(p.changes()) > 0 || p.restart {
			t.Errorf("the second plan, with the record %q: %+v, %v", record, p, err)
		}
	}
}

func needUnix(t *testing.T) {
	t.Helper()
	if runtime.GOOS == "windows" {
		t.Skip("init needs systemd, and its paths")
	}
}
