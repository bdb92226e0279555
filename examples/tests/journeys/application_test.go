package journeys

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"
)

// secretsOfCI leaves a job with a checkout, the secrets that the guide lists, and nothing else.
const secretsOfCI = `export SSH_KEY=$(cat ci-key) KNOWN_HOSTS=$(ssh-keygen -F edge) GOSSIP_RPC_AUTH=$(cat shop.token)$'\n'
export DEPLOY_KEY=$(cat shop.deploy-key) SECRETS=$(cat deploy/secrets.env)
mkdir -p job/deploy; cp deploy/compose.yaml job/deploy; rm -r .ssh; cd job
`

// applicationJourney follows the guide's page for a real application. outside is the user's machine.
func (c *cluster) applicationJourney() {
	s := c.newShop()
	s.provide(shopMigration)
	s.run(outside, "mkdir deploy\n"+startPebble)
	s.run(edge, usePebble+"\n"+strings.ReplaceAll(untidyHAProxy, "web.service.gossip", web1))
	archive := fmt.Sprintf("gossip_%s_linux_%s.tar.gz", packageVersions(s.T, threeHosts)[0], runtime.GOARCH)
	s.upload(outside, filepath.Join(s.packages, archive), archive)

	s.follow(application, "tar -x", outside)
	s.install(outside, "deploy/compose.yaml", s.script(application, "x-app"))
	secrets := s.adapt(application, "SECRET_KEY")
	for _, line := range strings.Fields(s.run(db, "cat shop/secrets.env")) {
		name, value, _ := strings.Cut(line, "=")
		secrets = strings.Replace(secrets, name+"='...", name+"='"+value, 1)
	}
	s.install(outside, "deploy/secrets.env", secrets)
	s.follow(application, "service keygen", outside)
	s.follow(application, "token new", outside)
	first := s.script(application, "deploy shop v1")
	s.endsOn(outside, 0, first, "Deployed")
	s.ends(0, s.script(application, "certbot"), "serves shop at https://shop.example.com.")
	s.await(outside, "curl -fsSL http://shop.example.com/", "csrfmiddlewaretoken")
	s.order()
	s.load = s.startLoadEvery(2*lightInterval, shopURL)

	// change runs a script, after which all containers must be new, and have the settings.
	change := func(script string, want ...string) {
		s.Helper()
		start := time.Now()
		s.endsOn(outside, 0, script)
		for _, host := range []string{web1, web2} {
			for _, name := range []string{"web", "worker"} {
				out := s.run(host, fmt.Sprintf("docker inspect -f '{{.State.StartedAt}} {{.State.Status}} {{.Config.Env}}' shop-%s-1", name))
				started, err := time.Parse(time.RFC3339, strings.Fields(out)[0])
				if err != nil || started.Before(start) || !containsAll(out, append(want, "running")) {
					s.Errorf("%s on %s is %s; want a new one with %q", name, host, out, want)
				}
			}
		}
		s.noneFailed(s.load.until(time.Now()))
	}
	export, _, _ := strings.Cut(first, "gossip deploy")
	s.run(outside, `sed -i "s/^SECRET_KEY='/&new\$key/" deploy/secrets.env; sed -i 's/{ALLOWED/{COLOR: blue, ALLOWED/' deploy/compose.yaml`)
	changed := []string{"SECRET_KEY=new$key", "COLOR=blue"}
	old := []string{"SHOP_RELEASE=v1", s.run(db, "grep SECRET_KEY shop/secrets.env")}
	change(export+"gossip deploy shop v2 -files deploy -key-file shop.deploy-key -watch 1s", append(changed, "SHOP_RELEASE=v2")...)
	change(export+"gossip deploy shop -restart -key-file shop.deploy-key -watch 1s", changed...)
	change(export+"gossip deploy shop -undo -key-file shop.deploy-key", old...)
	s.await(outside, export+"gossip deploy shop", "web-2 v1")

	s.follow(application, "useradd", outside)
	s.endsOn(outside, 1, "ssh -i ci-key ci@edge true")
	for _, port := range []string{"9000", "127.0.0.1:1"} {
		s.endsOn(outside, 255, "ssh -i ci-key -o ExitOnForwardFailure=yes -R "+port+":127.0.0.1:22 ci@edge true", "forwarding failed")
	}
	s.endsOn(outside, 1, export+"gossip service register -name shop -port 9000", "scope")
	change(secretsOfCI+"TAG=v1\n"+s.script(application, "ssh-agent")+" -watch 1s", append(changed, "SHOP_RELEASE=v1")...)
	s.order()
	s.noneFailed(s.load.stop())
}

// TestOutdatedJobs runs the lines with which a job of CI skips an outdated commit. They need only
// Git, which the hosts lack.
func TestOutdatedJobs(t *testing.T) {
	if testing.Short() {
		t.Skip("starts git")
	}
	const clone = `export HOME=$PWD; unset ${!GIT_*}; git init -qb main origin
		commit() { git -C "$HOME/origin" -c user.name=a -c user.email=a@example.com commit -q --allow-empty -m change; }
		commit; git clone -q origin job; cd job`
	lines := findBlock(t, application, "ls-remote").script
	manual.noteExecuted(lines)

	for _, tt := range []struct {
		before  string
		code    int
		deploys bool
	}{
		{"git checkout -q --detach", 0, true},
		{"commit", 0, false},
		{"git remote remove origin", 1, false},
	} {
		cmd := exec.Command("bash", "-ec", strings.Join([]string{clone, tt.before, "set +e", lines, "echo deploying"}, "\n"))
		cmd.Dir = t.TempDir()
		out, err := expect(cmd, "")
		if exitCode(err) != tt.code || strings.Contains(out, "deploying") != tt.deploys {
			t.Errorf("want %+v, but the job exits with %d:\n%s", tt, exitCode(err), out)
		}
	}
}
