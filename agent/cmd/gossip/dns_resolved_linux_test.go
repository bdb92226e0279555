package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// resolvedHost prepares a host for systemd-resolved, with its own bus.
const resolvedHost = `
mount -t tmpfs tmpfs /run
mkdir -p /run/dbus /run/systemd/resolved.conf.d
# The packages would create this user.
(grep -v ^systemd-resolve: /etc/passwd; echo systemd-resolve:x:990:990::/:/bin/false) >/run/passwd
(grep -v ^systemd-resolve: /etc/group; echo systemd-resolve:x:990:) >/run/group
mount --bind /run/passwd /etc/passwd
mount --bind /run/group /etc/group
echo nameserver 127.0.0.53 >/run/resolv.conf
mount --bind /run/resolv.conf /etc/resolv.conf
dbus-daemon --config-file=bus.conf --nofork --nopidfile >bus.log 2>&1 &
# Some kernels have no dummy links; these behave alike.
kind=dummy
ip link add probe type $kind 2>/dev/null || kind=ifb
`

// resolvedUnit runs the commands of the unit in the file snippet.conf.
const resolvedUnit = `
sed -n "s/type dummy/type $kind/; s/^ExecStart=-/-/p; s/^ExecStart=//p" snippet.conf | while read -r line; do
	case $line in
	-*) ${line#-} || true ;;
	*) $line ;;
	esac
done
`

// resolvedScript runs systemd-resolved with its own bus in namespaces. The name server of the host
// knows www.example, and answers NXDOMAIN for all other names.
const resolvedScript = `
set -e
ip link set lo up
ip addr add 192.0.2.53/32 dev lo` + resolvedHost + `
unbound -d -c unbound.conf >unbound.log 2>&1 &
gossip dns serve -members-file members.json -node web1 >dns.log 2>&1 &
ip link add eth0 type $kind
ip addr add 10.5.0.2/24 dev eth0
ip link set eth0 up
[ -z "$GLOBAL" ] || printf '[Resolve]\nDNS=%s\nDomains=~gossip\n' "$GLOBAL" >/run/systemd/resolved.conf.d/test.conf
export LD_LIBRARY_PATH=$LIBRARIES
systemd-resolved >resolved.log 2>&1 &
until resolvectl status >/dev/null 2>&1; do sleep 0.1; done
[ -n "$GLOBAL" ] || resolvectl dns eth0 192.0.2.53
check() { gossip dns check -dns-addr 127.0.0.1:8600 -dns-zone gossip 2>&1; }
until check | grep -q 'ok *agent'; do sleep 0.1; done
echo "before: $(check)"
if [ -n "$MIXED" ]; then exit; fi
gossip dns snippet -dns-addr 127.0.0.1:8600 -dns-zone gossip systemd-resolved >snippet.conf` + resolvedUnit + `
gossip init -no-start -config-dir conf -data-dir data prod >init.log # the link is no second address
sed -n 's/^ExecStartPost=-//p' snippet.conf | sh -e # the wait at boot ends
echo "after: $(check)"
for i in 1 2 3 4 5 6 7 8; do
	resolvectl flush-caches
	dig @127.0.0.53 +short +tries=3 +time=5 web.service.gossip
	dig @127.0.0.53 +short +tries=3 +time=5 www.example
	getent ahostsv4 web1.node.gossip | head -n 1
done
mv big.json members.json
until [ "$(dig @127.0.0.53 +short +tries=1 +time=10 _big._tcp.service.gossip SRV | grep -c '^[0-9]')" = 600 ]; do sleep 0.1; done
`

const resolvedBus = `<!DOCTYPE busconfig PUBLIC "-//freedesktop//DTD D-Bus Bus Configuration 1.0//EN" "http://www.freedesktop.org/standards/dbus/1.0/busconfig.dtd">
<busconfig>
  <type>system</type>
  <listen>unix:path=/run/dbus/system_bus_socket</listen>
  <auth>EXTERNAL</auth>
  <policy context="default">
    <allow user="*"/>
    <allow own="*"/>
    <allow send_type="method_call"/>
    <allow send_type="signal"/>
    <allow send_type="method_return"/>
    <allow send_type="error"/>
    <allow receive_type="method_call"/>
    <allow receive_type="signal"/>
    <allow receive_type="method_return"/>
    <allow receive_type="error"/>
  </policy>
</busconfig>
`

// findResolved adds systemd-resolved to PATH, and returns the directory of its libraries. 'make
// deps' unpacks it, because installing the package would change the resolver of this machine.
func findResolved(t *testing.T) (libraries string) {
	t.Helper()
	cache, err := os.UserCacheDir()
	if err != nil {
		t.Fatal(err)
	}
	root := filepath.Join(cache, "gossip", "systemd-resolved")
	t.Setenv("PATH", strings.Join([]string{filepath.Join(root, "usr/bin"), filepath.Join(root, "lib/systemd"), os.Getenv("PATH"), "/lib/systemd"}, ":"))
	findProgram(t, "systemd-resolved", "resolvectl", "dbus-daemon", "unshare", "unbound", "dig", "getent")
	found, err := filepath.Glob(filepath.Join(root, "usr/lib/*/systemd"))
	if err != nil {
		t.Fatal(err)
	}
	return strings.Join(found, ":")
}

// TestSystemdResolved: with the printed unit, systemd-resolved always finds names of the zone and
// other names, no matter where its other servers are configured. It also passes on all SRV records
// of a large service. A list that contains both kinds of servers is reported as a fault.
func TestSystemdResolved(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("resolvers of a host are tested in namespaces, which only root can make")
	}
	libraries := findResolved(t)
	if out, err := exec.Command("unshare", "-n", "-m", "-p", "-f", "true").CombinedOutput(); err != nil {
		t.Skipf("this system makes no namespaces: %v: %s", err, out)
	}
	for _, tt := range []struct{ name, global, mixed string }{
		{"servers of a link", "", ""},
		{"global servers", "192.0.2.53", ""},
		{"the agent among global servers", "192.0.2.53 127.0.0.1:8600", "yes"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			for name, text := range map[string]string{
				"bus.conf": resolvedBus,
				"unbound.conf": "server:\n  interface: 192.0.2.53\n  access-control: 0.0.0.0/0 allow\n  chroot: \"\"\n  username: \"\"\n  pidfile: \"\"\n  use-syslog: no\n" +
					"  local-zone: \".\" static\n  local-data: \"www.example. A 192.0.2.80\"\nremote-control:\n  control-enable: no\n",
				"members.json": `{"members": [{"name": "web1", "addr": "10.0.0.1:7946", "tags": {"svc:web": "80"}, "status": "alive"}]}`,
				"big.json":     `{"members": [` + strings.TrimSuffix(bigService(), ",") + `]}`,
			} {
				if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			cmd := exec.Command("unshare", "-n", "-m", "-p", "-f", "--mount-proc", "--kill-child", "timeout", "60", "sh", "-c", resolvedScript)
			cmd.Dir, cmd.Env = dir, append(os.Environ(), "GLOBAL="+tt.global, "MIXED="+tt.mixed, "LIBRARIES="+libraries)
			out, err := cmd.CombinedOutput()
			if err != nil {
				log, _ := os.ReadFile(filepath.Join(dir, "resolved.log"))
				t.Fatalf("%v\n%s\n%.3000s", err, out, log)
			}
			before, after, _ := strings.Cut(string(out), "after: ")
			if tt.mixed != "" {
				for _, want := range []string{"also sends queries for gossip. to 192.0.2.53:53", "remove 127.0.0.1:8600 from DNS="} {
					if !strings.Contains(before, want) {
						t.Errorf("no %q in\n%s", want, before)
					}
				}
				return
			}
			if !strings.Contains(before, "fault    resolver 127.0.0.53:53") || !strings.Contains(after, "ok       resolver 127.0.0.53:53") {
				t.Errorf("the snippet did not connect the zone:\n%s", out)
			}
			if want := strings.Repeat("10.0.0.1\n192.0.2.80\n10.0.0.1        STREAM web1.node.gossip\n", 8); !strings.HasSuffix(after, want) {
				t.Errorf("some names were not found:\n%s", after)
			}
		})
	}
}
