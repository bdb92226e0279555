package journeys

import (
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/examples/tests/internal/hosts"
)

const shopURL, apiURL = "https://shop.example.com/?form", "https://api.example.com/orders?get"

// shop is examples/shop, set up as its README says. Its oracles are the answers to clients, the rows
// of the database, and "docker ps".
type shop struct {
	*journey
	releases map[string]string // that each service must run
	orders   []string          // the numbers that clients were given
}

func (c *cluster) newShop() *shop {
	c.needCompose2()
	return &shop{journey: &journey{cluster: c}, releases: map[string]string{"shop": "v1", "api": "v1"}}
}

func (c *cluster) shopJourney() {
	s := c.newShop()
	s.setUp()
	var steps []step
	for _, next := range []step{
		{"order", s.order}, {"production settings", s.productionSettings},
		{"good release", s.goodRelease}, {"crashing worker", s.crashingWorker}, {"stopped workers", s.stoppedWorkers},
		{"host put back by hand", s.putBackByHand}, {"wrong password", s.wrongPassword}, {"right password", s.rightPassword},
		{"change to files", s.changeToFiles}, {"wrong password in files", s.wrongPasswordInFiles},
		{"new password in files", s.newPasswordInFiles}, {"files of another checkout", s.otherCheckout},
		{"stopped database", s.stoppedDatabase}, {"power cut of the databases", s.powerCutOfDatabases},
	} {
		steps = append(steps, step{next.name, func() {
			next.run()
			since := time.Now()
			s.serves()
			s.runs(since)
			s.ships()
		}})
	}
	s.take(steps)
}

// readme returns the block of the README that contains the text.
func (s *shop) readme(text string) string {
	s.Helper()
	return s.block("examples/shop/README.md", text)
}

func (s *shop) inFolder(script string, hosts ...string) {
	s.Helper()
	for _, host := range hosts {
		s.run(host, "cd shop\n"+script)
	}
}

// shopAuthority is one that the clients trust. "./issue DAYS NAME..." prints a key, and a certificate
// of 90 days that has so many left.
const shopAuthority = `request='openssl req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes'
$request -x509 -subj /CN=authority -keyout authority.key -out authority.crt
sudo tee -a /etc/ssl/certs/ca-certificates.crt <authority.crt
printf '%s\n' '[own]' database=issued.txt rand_serial=yes copy_extensions=copy policy=names '[names]' commonName=supplied >authority.cnf
install /dev/stdin issue <<END
#!/bin/sh -e
days=\$1; shift; names=\$(printf ,DNS:%s "\$@"); : >issued.txt
day() { date -ud "\$1 days" +%y%m%d%H%M%SZ; }
$request -subj /CN=server -addext "subjectAltName=\${names#,}" -keyout issued.key -out issued.csr
cat issued.key
openssl ca -batch -config authority.cnf -name own -cert authority.crt -keyfile authority.key -md sha256 \
	-outdir . -in issued.csr -startdate \$(day \$((days - 90))) -enddate \$(day \$days)
END
echo 10.0.0.13 shop.example.com api.example.com | sudo tee -a /etc/hosts`

const shopPEM, shopNames = "/etc/ssl/private/shop.pem", "shop.example.com api.example.com"

// issue puts a key and its certificate on edge.
func (s *shop) issue(path string, days int, names string) {
	s.Helper()
	s.run(outside, fmt.Sprintf("./issue %d %s | ssh edge sudo install -m 600 /dev/stdin %s", days, names, path))
}

// setUp publishes three releases. v2 has a further migration, and the worker of v3 crashes after 15 s.
func (s *shop) setUp() {
	s.provide(shopMigration, "echo 'import time; time.sleep(15); import payments' >app/worker.py")
	s.inFolder(s.readme("-compose"), web1, web2)
	s.open("v1")
}

// open deploys the first release, sets up HAProxy, and starts the load.
func (s *shop) open(release string) {
	s.issue(shopPEM, 90, shopNames)
	s.Log(s.runLong(edge, strings.ReplaceAll(s.readme("gossip deploy"), "v1", release)))
	s.releases = map[string]string{"shop": release, "api": release}
	s.run(edge, strings.ReplaceAll(untidyHAProxy, "web.service.gossip:8080", "shop.service.gossip:8000"))
	s.run(edge, s.readme("gossip-lbsync init"))
	s.run(edge, `sudo sed -i '/^frontend http-80/a http-response set-header X-Host %s' /etc/haproxy/haproxy.cfg; sudo systemctl reload haproxy`)
	s.await(outside, s.readme("curl")+" -i", "x-host: web-")
	s.await(outside, s.readme("curl"), `"orders": 0`)
	s.load = s.startLoadEvery(lightInterval, shopURL, apiURL)
}

// provideDatabases makes the cluster and the databases.
func (s *shop) provideDatabases() {
	s.machine("start", db)
	s.run(db, "sudo systemctl enable --now postgresql redis-server")
	s.startCluster(func() {})
	s.members = slices.Clone(allHosts)
	s.follow(threeHosts, "-y ./gossip_", db)
	s.join(db)
	for _, host := range s.members {
		s.run(host, s.readme("cp -r")+"\n"+shopVolume)
	}
	s.inFolder(s.readme("openssl rand")+"\n"+s.readme("CREATE USER"), db)
}

// provide makes the cluster, the databases and the images.
func (s *shop) provide(changes ...string) {
	s.provideDatabases()
	s.publish(changes...)
	for _, host := range []string{web1, web2} {
		s.startDockerOn(host)
		s.installCompose2(host)
		s.follow(deployRecipes, "docker login", host)
	}
	s.run(outside, shopAuthority)
}

// shopMigration adds a column that the release before does not fill.
const shopMigration = `cat >app/migrations/0002_note.py <<END
from django.db import migrations, models
class Migration(migrations.Migration):
    dependencies = [("app", "0001_initial")]
    operations = [migrations.AddField("Order", "note", models.TextField(null=True))]
END
echo '    note = models.TextField(null=True)' >>app/models.py`

// publish builds the Containerfile, on a base image that has its packages already. Each change makes
// a further release after v1.
func (s *shop) publish(changes ...string) {
	file, err := os.ReadFile(filepath.Join(root, "examples/shop/Containerfile"))
	check(s.T, err)
	m := regexp.MustCompile(`(?s)FROM (\S+).*--no-install-recommends (.*?) &&`).FindStringSubmatch(string(file))
	_, err = expect(hosts.Command(s.dir, "base", strings.ReplaceAll(m[2], " ", ",")), "")
	check(s.T, err)
	s.upload(outside, filepath.Join(s.dir, "base.tar"), "base.tar")
	s.startDockerOn(outside)
	s.runLong(outside, startRegistry+"\ndocker import base.tar "+m[1]+"; rm -f base.tar; scp -r edge:shop .")
	s.follow(deployRecipes, "docker login", outside)
	for i, change := range append([]string{""}, changes...) {
		s.runLong(outside, "cd shop\n"+change+"\n"+strings.ReplaceAll(s.readme("docker build"), "v1", fmt.Sprint("v", i+1)))
	}
	s.run(outside, "sudo systemctl stop docker.socket docker containerd")
}

var (
	releaseOfAnswer = regexp.MustCompile(`release\W+(\w+)`)
	orderOfAnswer   = regexp.MustCompile(`Order (\d+): book`)
)

// serves checks that no request has failed, and that each host now answers with the right releases.
func (s *shop) serves() {
	s.Helper()
	since, total := time.Now(), 0
	poll(s.T, func() error {
		list := s.load.until(time.Now().Add(time.Second))
		s.noneFailed(list)
		total += len(list)
		for _, r := range list.where(func(r request) bool { return r.Method == http.MethodPost && !r.failed() }) {
			m := orderOfAnswer.FindStringSubmatch(r.Body)
			if m == nil {
				s.Fatalf("%s confirms no order:\n%s", r, r.Body)
			}
			s.orders = append(s.orders, m[1])
		}
		for name, url := range map[string]string{"shop": shopURL, "api": apiURL} {
			servers := map[string]bool{}
			for _, r := range list.to(url).after(since).where(func(r request) bool { return !r.failed() }) {
				if m := releaseOfAnswer.FindStringSubmatch(r.Body); m == nil || m[1] != s.releases[name] {
					s.Fatalf("%s is not from %s:\n%s", r, s.releases[name], r.Body)
				}
				servers[r.Server] = true
			}
			if got := slices.Sorted(maps.Keys(servers)); !slices.Equal(got, []string{web1, web2}) {
				return fmt.Errorf("for %s, HAProxy uses %q", name, got)
			}
		}
		return nil
	})
	s.Logf("%d requests", total)
}

// runs compares the releases with the containers, and with what gossip reports.
func (s *shop) runs(since time.Time) {
	s.Helper()
	want := fmt.Sprintf("api-web-1 %[1]s%[2]s\nshop-web-1 %[1]s%[3]s\nshop-worker-1 %[1]s%[3]s", "registry.example.com/shop:", s.releases["api"], s.releases["shop"])
	for _, host := range []string{web1, web2} {
		if got := s.run(host, "docker ps -f status=running --format '{{.Names}} {{.Image}}' | sort"); got != want {
			s.Errorf("%s runs:\n%s\nwant:\n%s", host, got, want)
		}
	}
	for name, release := range s.releases {
		s.lists(name, "ready", release, web1, web2)
		s.reportsNothing(since, db, name)
	}
}

func shopQuery(sql string) string { return `sudo -iu postgres psql -At shop <<<"` + sql + `"` }

// ships checks that the workers have handled each confirmed order, and the last one with the release.
func (s *shop) ships() {
	s.Helper()
	if len(s.orders) == 0 {
		s.Fatal("the clients have ordered nothing")
	}
	s.await(db, shopQuery("SELECT 'shipped', count(*), 'orders' FROM app_order WHERE shipped_by <> '' AND id IN ("+strings.Join(s.orders, ",")+")"),
		fmt.Sprintf("shipped|%d|orders", len(s.orders)))
	s.await(db, shopQuery("SELECT shipped_by FROM app_order WHERE id = "+s.orders[len(s.orders)-1]), s.releases["shop"])
	s.Logf("%d orders are shipped", len(s.orders))
}

// order fills in the form as a browser does.
func (s *shop) order() {
	page := s.run(outside, `site=https://shop.example.com/
		token=$(curl -fsS -c cookies $site | sed -n 's/.*name="csrfmiddlewaretoken" value="\([^"]*\)".*/\1/p')
		curl -fsS -b cookies -e $site -d csrfmiddlewaretoken=$token --data-urlencode 'item=<b>Tee für 2' -w '%{redirect_url}' $site`)
	s.await(outside, "curl -fsS "+page, "&lt;b&gt;Tee für 2, shipped")
}

// productionSettings checks those settings that a set-up for toys gets wrong.
func (s *shop) productionSettings() {
	for request, want := range map[string]string{
		"http://shop.example.com/":                             "308 https://shop.example.com/",
		"-d item=book https://shop.example.com/":               "403",
		"http://web-1:8000/health":                             "400",
		"-H 'Host: shop.example.com' http://web-1:8000/health": "301 https://shop.example.com/health",
	} {
		s.await(outside, "curl -sS -o /dev/null -w '%{http_code} %{redirect_url}' "+request, want)
	}
}

func (s *shop) goodRelease() {
	s.Log(s.runLong(edge, strings.ReplaceAll(s.readme("gossip deploy"), "v1", "v2")))
	s.releases = map[string]string{"shop": "v2", "api": "v2"}
	s.await(db, shopQuery("SELECT name FROM django_migrations"), "0002_note")
}

// powerCutOfDatabases leaves each idle process with dead connections. The next clients must not notice.
// Their load ends with this step, so it is the last.
func (s *shop) powerCutOfDatabases() {
	s.noneFailed(s.load.stop())
	s.await(outside, s.readme("curl"), `"waiting": 0`)
	s.machine("cut", db)
	s.await(edge, "gossip members -status failed", db)
	s.machine("start", db)
	s.await(db, shopQuery("SELECT 1"), "1")
	s.green()
	for _, host := range []string{web1, web2} {
		s.await(host, "getent hosts postgres.service.gossip redis.service.gossip", "10.0.0.16")
	}
	s.load = s.startLoadEvery(lightInterval, shopURL, apiURL)
}
