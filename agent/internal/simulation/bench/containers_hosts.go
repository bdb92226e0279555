//go:build linux

package bench

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"time"
)

// This file sets up the hosts of testContainers, and has their clients.

const (
	dockerEdge, dockerOutside = "edge", "outside"

	// dockerImage is behind nginx, which gives each connection 100 KiB a second.
	dockerImage = "10.0.0.1:5001/web"

	startDocker = `echo 'DOCKER_OPTS="--insecure-registry 10.0.0.0/24 --dns 10.0.0.1"' >/etc/default/docker
systemctl -q enable --now docker
`
	startRegistry = `echo 'server { listen 5001; limit_rate 100k; location / { proxy_pass http://127.0.0.1:5000; } }' >/etc/nginx/conf.d/slow.conf
systemctl start docker-registry nginx
mkdir -p base/bin; cp /bin/busybox /usr/local/bin/traffic base/bin; ln -s busybox base/bin/sh
cat >base/bin/serve <<'END'
#!/bin/sh
busybox grep -qv exits /index.html && exec traffic serve /
END
chmod +x base/bin/serve; touch base/health
tar -cC base . | docker import -c 'CMD ["serve"]' - 10.0.0.1:5000/web:base
for release in gossip-first gossip-good gossip-quick gossip-large gossip-exits swarm-good swarm-large swarm-exits; do
	mkdir $release; echo $release >$release/index.html
	case $release in *-large) head -c 2000K /dev/urandom >$release/ballast ;; esac
	printf 'FROM 10.0.0.1:5000/web:base\nCOPY . /\n' | docker build -q -t 10.0.0.1:5000/web:$release -f - $release
done
docker push -q --all-tags 10.0.0.1:5000/web
systemctl stop docker.socket docker containerd haproxy
`
	startProject = `systemctl stop haproxy web 2>/dev/null || true
docker pull -q 10.0.0.1:5000/web:base
mkdir /srv/web; cd /srv/web
cat >compose.yaml <<END
services:
  web:
    image: ` + dockerImage + `:\${RELEASE}
    hostname: $(hostname)
    ports: ["8080:8080"]
    restart: unless-stopped
END
RELEASE=gossip-first docker compose up -d
`
)

var dockerWebs = []string{"web-1", "web-2", "web-3", "db"}

// dockerHosts are the hosts of hostsScript, in the recommended set-up.
type dockerHosts struct{ *bench }

func outputOf(cmd *exec.Cmd) (string, error) {
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s", cmd, err, out)
	}
	return string(out), err
}

func (d dockerHosts) command(host, line string) *exec.Cmd {
	cmd := exec.CommandContext(d.ctx, hostsScript, "on", d.dir, host, line)
	cmd.WaitDelay = time.Second
	return cmd
}

// shell runs a script as root.
func (d dockerHosts) shell(host, script string) (string, error) {
	cmd := d.command(host, `sudo bash -ec "$(cat)"`)
	cmd.Stdin = strings.NewReader(script)
	return outputOf(cmd)
}

// on returns a step that runs a script on some hosts at once.
func (d dockerHosts) on(script string, hosts ...string) func() error {
	return func() error {
		return inParallel(hosts, func(host string) error {
			_, err := d.shell(host, script)
			return err
		})
	}
}

// upload returns a step that copies a file into a folder of some hosts.
func (d dockerHosts) upload(file, folder string, hosts ...string) func() error {
	return func() error {
		data, err := os.ReadFile(file)
		if err != nil {
			return err
		}
		return inParallel(hosts, func(host string) error {
			cmd := d.command(host, "sudo install -D /dev/stdin "+filepath.Join(folder, filepath.Base(file)))
			cmd.Stdin = bytes.NewReader(data)
			_, err := outputOf(cmd)
			return err
		})
	}
}

// build puts the packages and the program traffic into the folder of the hosts.
func (d dockerHosts) build() error {
	const script = `CGO_ENABLED=0 go build -o "$0" ./examples/tests/journeys/traffic
		[ -d "$1" ] || GOWORK=off go -C .ci/release run . -version "$(.ci/version)" -out "$1" -platforms "linux/$2"
		cp "$1"/*_"$2".deb "$0"`
	packages := cmp.Or(d.set.packages, filepath.Join(d.dir, "release"))
	_, err := outputOf(exec.CommandContext(d.ctx, "sh", "-ec", script, d.dir, packages, runtime.GOARCH))
	return err
}

// setUp leaves the release gossip-first running behind HAProxy.
func (d dockerHosts) setUp(compose string) error {
	return untilError(
		func() error {
			return inParallel(dockerWebs, func(host string) error {
				_, err := outputOf(exec.CommandContext(d.ctx, hostsScript, "start", d.dir, host))
				return err
			})
		},
		d.upload(filepath.Join(d.dir, "traffic"), "/usr/local/bin", dockerOutside),
		d.upload(compose, "/usr/local/lib/docker/cli-plugins", dockerWebs...),
		d.on(startDocker+startRegistry, dockerOutside),
		d.on("dpkg -i gossip_*.deb\n"+startDocker+startProject, dockerWebs...),
		d.join("dpkg -i gossip*.deb >/dev/null 2>&1; gossip init bench", `gossip join .*`),
		d.on("gossip service init web -port 8080 -check /health -compose /srv/web/compose.yaml", dockerWebs...),
		d.on("gossip deploy web gossip-first -watch 100ms -waves 100%\n"+
			"gossip-lbsync init haproxy -service web -listen :80", dockerEdge),
	)
}

// join returns a step that runs the script create on the edge, to create a cluster. The web hosts
// then run the join command from its output, which the regular expression pattern finds.
func (d dockerHosts) join(create, pattern string) func() error {
	return func() error {
		out, err := d.shell(dockerEdge, create)
		if err != nil {
			return err
		}
		command := regexp.MustCompile(pattern).FindString(out)
		return d.on(command, dockerWebs...)()
	}
}

// awaitRelease waits until HAProxy uses all web hosts, and each answers with a release.
func (d dockerHosts) awaitRelease(release string) error {
	const script = `until [ $(curl -s -w '%%header{x-host}\n' 'http://edge/?[1-8]' | paste - - | sort -u | grep -c ^%s) = %d ]; do
		[ $SECONDS -lt 60 ] || { echo not all hosts serve %[1]s; false; }; sleep 0.2; done`
	return d.on(fmt.Sprintf(script, release, len(dockerWebs)), dockerOutside)()
}

// clientResult is a line of "traffic load".
type clientResult struct {
	Start, End          time.Time
	Server, Body, Error string
}

// underLoad returns the requests that clients have sent to HAProxy during some work.
func (d dockerHosts) underLoad(work func() error) (results []clientResult, err error) {
	var out bytes.Buffer
	load := d.command(dockerOutside, "traffic load 20ms http://10.0.0.13/")
	load.Stdout = &out
	stop, err := load.StdinPipe() // the load ends when its input is closed
	if err == nil {
		err = load.Start()
	}
	if err != nil {
		return nil, err
	}

	d.sleep(time.Second) // each host must answer before and after the work
	err = work()
	d.sleep(time.Second)
	err = errors.Join(err, stop.Close(), load.Wait())

	lines := json.NewDecoder(&out)
	for err == nil && lines.More() {
		var r clientResult
		err = lines.Decode(&r)
		results = append(results, r)
	}
	return results, err
}
