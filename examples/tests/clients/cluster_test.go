//go:build long && linux

package clients

import (
	"context"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/examples/tests/internal/harnesstest"
	"github.com/gossip/gossip/examples/tests/internal/hosts"
)

var release = flag.String("release", "../../../bin/release", "take the packages from this `folder`")

// edge runs all clients. Each other host can have an instance of all services.
const edge = "edge"

var addresses = map[string]string{
	"web-1": "10.0.0.11", "web-2": "10.0.0.12", "web-3": "10.0.0.14",
	"edge-2": "10.0.0.15", "db": "10.0.0.16", "outside": "10.0.0.1",
}

// cluster is the hosts of .ci/hosts. Its methods end the test if they fail.
type cluster struct {
	*testing.T
	dir     string
	page    page
	clients []*client
}

// boot returns a cluster in which all hosts are members, and none has a service.
func boot(t *testing.T) *cluster {
	harnesstest.Need(t, "mmdebstrap")
	if os.Geteuid() != 0 {
		t.Skip("this test needs root")
	}
	folder := harnesstest.Must(filepath.Abs(*release))(t)
	if packages, _ := filepath.Glob(filepath.Join(folder, "gossip_*.deb")); len(packages) == 0 {
		t.Skipf("%s has no release; run `make release` first", folder)
	}
	t.Setenv("GOSSIP_TEST_DEBIAN", "13-clients")
	c := &cluster{T: t, dir: hosts.Boot(t, folder), page: readPage(t)}

	const install = "sudo dpkg -i gossip_*_$(dpkg --print-architecture).deb\n"
	invitation := regexp.MustCompile(`gossip1-\w+`).FindString(c.run(edge, install+"sudo gossip init -dns -advertise 10.0.0.13 prod"))
	hosts.Upload(t, c.dir, edge, c.buildGoClient(), "/usr/local/bin/go-client")

	for host := range addresses {
		c.power("start", host)
		hosts.Upload(t, c.dir, host, "testdata/instance.py", "/srv/instance.py")
	}
	c.runOnEach(slices.Collect(maps.Keys(addresses)), install+"sudo gossip join - <<<"+invitation+"\n"+
		writeFile("page.py", c.page.blocks(t, "gRPC")[1])+installInstance)
	return c
}

const (
	units = "instance redis-server postgresql"

	installInstance = `sudo cp page.py /srv
sudo systemctl disable --now web 2>/dev/null || true
printf '%s\n' 'bind 0.0.0.0' 'protected-mode no' | sudo tee -a /etc/redis/redis.conf
echo "listen_addresses = '*'" | sudo tee -a /etc/postgresql/*/main/postgresql.conf
echo 'host all all all trust' | sudo tee -a /etc/postgresql/*/main/pg_hba.conf
printf '%s\n' '[Unit]' 'After=redis-server.service postgresql.service' '[Service]' 'ExecStart=python3 /srv/instance.py' \
	'[Install]' WantedBy=multi-user.target | sudo tee /etc/systemd/system/instance.service
sudo systemctl enable --now ` + units + `
sudo -u postgres psql -c 'create user app superuser' -c 'create database app'`
)

// publish registers the services of hosts, each as the page does for web.
func (c *cluster) publish(hosts ...string) {
	web := c.page.blocks(c.T, "The rule")[0]
	services := web
	for name, port := range map[string]string{"api": "50051", "db": "5432", "cache": "6379"} {
		services += strings.NewReplacer("web", name, "8080", port, "/health", "http://localhost:8080/health?"+name).Replace(web)
	}
	c.runOnEach(hosts, writeFile("services.hcl", services)+"sudo cp services.hcl /etc/gossip/agent.d; sudo systemctl reload gossip")
}

// awaitAnswers waits until the agent of edge has exactly these hosts in the answers for all services.
func (c *cluster) awaitAnswers(hosts ...string) {
	var want []string
	for _, host := range hosts {
		want = append(want, addresses[host])
	}
	slices.Sort(want)
	c.run(edge, fmt.Sprintf(`for service in web api db cache; do
		until [ "$(dig +short @127.0.0.1 -p 8600 $service.service.gossip | LC_ALL=C sort | xargs)" = %q ]; do sleep 0.1; done
	done`, strings.Join(want, " ")))
}

// power runs a command of .ci/hosts, such as start or cut.
func (c *cluster) power(command, host string) {
	c.output(hosts.Command(c.dir, command, host))
}

func (c *cluster) shell(host, script string) *exec.Cmd {
	return hosts.Shell(context.Background(), c.dir, host, "set +o pipefail\n"+script)
}

func (c *cluster) run(host, script string) string {
	c.Helper()
	return c.output(c.shell(host, script))
}

// runOnEach runs a script on all hosts at once.
func (c *cluster) runOnEach(names []string, script string) {
	c.Helper()
	c.check(hosts.OnEach(names, func(host string) (string, error) {
		return output(c.shell(host, script))
	}))
}

func (c *cluster) output(cmd *exec.Cmd) string {
	c.Helper()
	out, err := output(cmd)
	c.check(err)
	return out
}

// output runs a command for at most two minutes, and returns all that it prints.
func output(cmd *exec.Cmd) (string, error) {
	return hosts.Output(hosts.WithTimeout(2*time.Minute, cmd))
}

func (c *cluster) check(err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}
