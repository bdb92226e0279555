//go:build long

package journeys

import (
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

const installPage, providerPage = "reference/install", "docs/reference/terraform/install.md"

// TestRepository publishes the last version and this one, and uses the folder as the manual says.
// The tests of .ci/release/publish have the refusals of clients, and dnf.
func TestRepository(t *testing.T) {
	t.Cleanup(func() { manual.noteSkip(t) })
	needRoot(t, "make", "gpg", "apt-ftparchive", "createrepo_c")
	// The compiler must end before hosts boot.
	_, err := output("env", "GOWORK=off", "go", "-C", ".ci/release", "build", "-trimpath", "./publish", "./push")
	check(t, err)

	last := lastVersion(t)
	runJourney(t, func(c *cluster) {
		r := &repository{journey: &journey{cluster: c}, home: t.TempDir(), last: last, present: packageVersions(t, threeHosts)[0]}
		r.setUp()
		r.take([]step{
			{"patches", r.patches}, {"upgrade and back", r.upgradeAndBack}, {"images", r.pushedImages},
			{"terraform", func() { r.provider("terraform") }}, {"tofu", func() { r.provider("tofu") }},
			{"new key", r.newKey},
		})
	}, last)
}

// repository is a cluster whose packages come from packages.example.com, on the host outside.
type repository struct {
	*journey
	home          string // of the user who publishes, on this machine
	last, present string // versions
}

// servePackages also removes Debian's own source, which the hosts cannot reach.
const servePackages = `openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=packages.example.com \
	-addext subjectAltName=DNS:packages.example.com -keyout packages.key -out packages.crt
echo "server { listen 443 ssl; ssl_certificate $PWD/packages.crt; ssl_certificate_key $PWD/packages.key; root /srv/packages; }" |
	sudo tee /etc/nginx/sites-enabled/default
sudo mkdir /srv/packages; sudo systemctl start nginx
for host in web-1 web-2 edge; do
	ssh $host 'sudo tee /usr/local/share/ca-certificates/packages.crt && sudo update-ca-certificates &&
		echo 10.0.0.1 packages.example.com | sudo tee -a /etc/hosts && sudo rm /etc/apt/sources.list' <packages.crt
done`

func (r *repository) setUp() {
	r.run(outside, servePackages)
	r.locally(`mkdir -m 700 "$GNUPGHOME"; printf 'batch\npinentry-mode loopback\npassphrase test\n' >"$GNUPGHOME/gpg.conf"`)
	r.Cleanup(func() { r.locally("gpgconf --kill all") })
	r.locally(r.adapt(repositoryPage, "--quick-generate-key"))
	r.publish(r.adapt(repositoryPage, "FROM=", "../earlier/bin/release", earlierRelease(r.T, r.last)))

	r.serve(web1, web2)
	r.installLast(allHosts...)
	r.run(edge, "sudo apt install -y gossip-lbsync")
	r.secret = invitation.FindString(r.run(web1, r.script(threeHosts, "gossip init")))
	r.members = []string{web1}
	r.join(web2, edge)
	r.addWeb(web1, web2)
	r.healthy()
	r.follow(threeHosts, "gossip-lbsync init", edge)
	for _, host := range []string{web1, web2} {
		r.await(outside, "curl -fsS "+viaHAProxy, host)
	}
	r.load = r.startLoadEvery(lightInterval, viaHAProxy)
	r.haveVersion(r.last)

	// The release is already built, so only the second half of "make release" runs.
	r.publish(r.adapt(repositoryPage, "make release", "make release", "make site && make publish SITE=bin/site FROM="+r.packages))
	r.await(web1, "curl -fsS https://packages.example.com/manual/", "Service discovery without servers")
}

// installLast adds the repository, with the umask of a hardened host, and installs the last version.
func (r *repository) installLast(hosts ...string) {
	r.Helper()
	for _, host := range hosts {
		r.run(host, "umask 027\n"+r.adapt(installPage, "sources.list.d", "="+r.present, "="+r.last))
	}
}

// locally runs a script in the top directory, with the test's own GnuPG and folder.
func (r *repository) locally(script string) {
	r.Helper()
	_, err := output("env", "GNUPGHOME="+filepath.Join(r.home, "gnupg"), "DOCKER_CONFIG="+r.home, "MAKEFLAGS=",
		"no_proxy=10.0.0.1", "NO_PROXY=10.0.0.1", "bash", "-ec", strings.ReplaceAll(script, "$HOME", r.home))
	check(r.T, err)
}

// publish runs a command that changes the folder, and copies that to the web server.
func (r *repository) publish(command string) {
	r.Helper()
	r.locally(command)
	r.locally(`tar -C "$HOME/packages" -c . | .ci/hosts on ` + r.dir + ` outside sudo tar -x -C /srv/packages`)
}

// haveVersion checks the packages, and the agents that run.
func (r *repository) haveVersion(version string) {
	r.Helper()
	for _, host := range allHosts {
		want := "gossip " + version
		if host == edge {
			want += " gossip-lbsync " + version
		}
		if got := normalize(r.run(host, `dpkg -l 'gossip*' | awk '/^.i/ { print $2, $3 }'`)); got != want {
			r.Errorf("%s has %s, want %s", host, got, want)
		}
		r.await(host, "curl -f http://127.0.0.1:8500/metrics", `version="v`+version+`"`)
	}
}

// patches must leave gossip alone: a restart of the agent would end the drain.
func (r *repository) patches() {
	definitions, _, _ := strings.Cut(r.script(recipes, "healthy()"), "for host")
	if out := r.runLong(outside, definitions+r.script(recipes, "apt-get upgrade")); strings.Contains(out, "Stopped at") {
		r.Fatal(out)
	}
	r.run(edge, "sudo apt update && sudo apt full-upgrade -y")
	for _, host := range allHosts {
		r.await(host, "apt-cache madison gossip", r.present)
	}
	r.haveVersion(r.last)
}

func (r *repository) upgradeAndBack() {
	r.follow(installPage, "readyz", allHosts...)
	r.haveVersion(r.present)
	r.follow(installPage, "--allow-downgrades", allHosts...)
	r.haveVersion(r.last)

	// The packages are still held.
	r.run(web1, "sudo apt upgrade -y")
	r.haveVersion(r.last)
}

func (r *repository) pushedImages() {
	const image = "10.0.0.1:5000/gossip"
	r.run(outside, "sudo systemctl start docker-registry")
	r.await(outside, "curl -f http://10.0.0.1:5000/v2/", "")
	push := r.adapt(repositoryPage, "make push", "registry.example.com/gossip", image+" FROM="+r.packages)
	for range 2 {
		r.locally(`nsenter --net="$(.ci/hosts netns ` + r.dir + ` outside)" ` + push)
	}

	r.run(web1, "sudo systemctl start docker")
	r.await(web1, "docker run --rm "+image+":"+r.present+" version", "gossip v"+r.present)
}

// provider applies the README's plan with the mirror alone. Then it moves a state to the mirror whose
// provider was the last version, installed by hand.
func (r *repository) provider(name string) {
	program, err := exec.LookPath(name)
	if err != nil {
		program = r.cached(name)
	}
	if program == "" {
		r.Skip("needs " + name + "; '.ci/deps hosts' installs it")
	}
	r.upload(edge, program, "/usr/local/bin/terraform")

	const (
		start = "rm -rf .terraform.d; cp -r " + manualDir + "examples/local .; local/cluster start\n"
		apply = "terraform -chdir=local init && terraform -chdir=local apply -auto-approve -no-color"
	)
	useMirror := "cat >.terraformrc <<'END'\ndisable_checkpoint = true\n" + r.block(providerPage, "network_mirror") + "\nEND\n"
	defer r.run(edge, "local/cluster stop")
	if out := r.run(edge, start+useMirror+apply); strings.Count(out, `= "ok"`) != 3 || !strings.Contains(out, "v"+r.present) {
		r.Errorf("want the provider %s, and three handlers:\n%s", r.present, out)
	}

	archive := "terraform-provider-gossip_" + r.last + "_linux_amd64.zip"
	r.run(edge, start+`echo 'disable_checkpoint = true' >.terraformrc
		curl -fsSO https://packages.example.com/releases/`+r.last+`/terraform-provider/`+archive+`
		busybox unzip -o `+archive+`; chmod +x terraform-provider-gossip_v*; ./terraform-provider-gossip_v* install
		`+apply+`
		cp local/terraform.tfstate before; rm -r .terraform.d local/.terraform`)

	// This release has only one platform.
	lock := regexp.MustCompile(`-platform=(darwin|windows)\S+`).ReplaceAllString(r.block(providerPage, "-net-mirror"), "")
	r.run(edge, useMirror+"cd local\n"+lock+`
		terraform init -lockfile=readonly; terraform plan -detailed-exitcode
		terraform init -upgrade; terraform plan -detailed-exitcode
		terraform version | grep 'gossip v`+r.present+`'
		cmp terraform.tfstate ../before`)
}

func (r *repository) newKey() {
	r.locally(strings.ReplaceAll(r.script(repositoryPage, "--quick-generate-key"), "packages@", "new@"))
	r.publish(r.adapt(repositoryPage, "OLD_KEY=", "make publish", "make site && make publish SITE=bin/site FROM="+r.packages))
	r.await(web1, "curl -fsS https://packages.example.com/manual/", "Service discovery without servers")
	r.await(web1, "! sudo apt-get update --error-on=any", "packages.example.com")

	r.installLast(web1)
	r.run(web1, "sudo apt-get update --error-on=any")
	r.haveVersion(r.last)
}
