//go:build long

package journeys

import "testing"

func TestUnits(t *testing.T) {
	cases := apps([]appCase{
		{"failed first deploy", "web", []string{web1}, (*app).failedFirstDeploy},
		{"two units", "orders", []string{web1}, (*app).twoUnits},
	})
	runJourney(t, func(c *cluster) {
		cases(c)
		c.withoutDockerJourney()
	})
}

// unitRelease serves the archive of v1, whose program reads a file of the host.
const unitRelease = `mkdir -p v1 files/web; echo v1 | tee v1/health >v1/index.html
printf '#!/bin/sh\n. /etc/web/settings\nexec traffic serve ${0%%/*}\n' >v1/start; chmod +x v1/start
tar -C v1 --owner 0 --group 0 -cf files/web/v1.tar .
sudo systemd-run -u releases busybox httpd -f -p 80 -h $PWD/files`

// failedFirstDeploy gives files to a unit that runs already. There is no release to return to, so
// each rollback runs the program of the recipe with an empty argument.
func (a *app) failedFirstDeploy() {
	p := pipeline{a.cluster, a.name, ".", "deploy", "/etc/web"}
	a.run(outside, unitRelease)
	a.run(web1, a.installScriptForOneUnit())
	a.onAll(webUnit + "\nsudo install -D -m 644 /dev/null /etc/web/settings; sudo install-release v1")
	a.prepareCI()
	p.createToken()
	p.run("mkdir deploy; echo COLOR=blue >deploy/settings; gossip service keygen web\nssh web-1 " +
		a.script(deployRecipes, "-run /usr/local/bin/install-release") + " -dir /etc/web -key-file - <web.host-key")

	kept := p.keeps(web1)
	for _, bad := range []struct{ tag, edit, cause string }{
		{"missing", "", "404"},
		{"v1", "echo 'echo unknown color; exit 1' >settings", "unknown color"},
	} {
		p.ends(1, p.branch(bad.edit).commandWithLog(bad.tag), bad.cause)
		a.await(outside, "curl -fsS http://web-1:8080/", "v1")
		kept()
	}

	p.deploy("v1", "")
	p.delivered(web1)
	a.answers("v1", web1)

	// withoutDockerJourney uses the same names.
	a.run(web1, "sudo gossip service init web -remove; sudo sh -c 'rm -r /srv/web /etc/web /var/lib/gossip-install/web*'")
	a.await(web1, "sudo gossip deploy web -retire", "")
	a.run(outside, "sudo systemctl stop releases; rm -r v1 files deploy web.*")
}

// jobsUnit is a worker that crashes with v2.
const jobsUnit = `sudo tee /etc/systemd/system/{name}-jobs.service <<'END'
[Unit]
StartLimitIntervalSec=0
[Service]
EnvironmentFile=/srv/{name}/release
Restart=always
RestartSec=1
ExecStart=sh -c '[ $VERSION = v2 ] || exec work; sleep 1; echo the queue has an unknown job; exit 1'
END`

// twoUnits names a worker before the web server. Later, a boot script sets up the removed service
// again, which must start both.
func (a *app) twoUnits() {
	const (
		setUp    = "sudo gossip service init {name} -port {port} -check /health -run /srv/{name}/install -unit {name}-jobs -unit {name}"
		workerV1 = "sudo grep -zx VERSION=v1 /proc/$(systemctl show -P MainPID {name}-jobs)/environ"
	)
	a.onAll(jobsUnit)
	a.installUnit(`sh -c 'echo $VERSION | tee health >index.html; PORT={port} exec traffic serve .'`,
		"systemctl restart {name}-jobs {name}")
	a.onAll(setUp)
	a.deploy(0, "v1 -watch 1s")

	a.deploy(1, "v2", "keeps v1", a.name+"-jobs", "the queue has an unknown job")
	a.answers("v1", web1)
	a.onAll(workerV1)

	a.onAll("sudo gossip service init {name} -remove; sudo systemctl stop {name}-jobs {name}; " + setUp + " -no-wait")
	a.lists(a.name, "ready", "v1", web1)
	a.answers("v1", web1)
	a.onAll(workerV1)

	// These units are not enabled, so they would be down after the reboots of withoutDockerJourney.
	a.onAll("sudo gossip service init {name} -remove")
	a.await(web1, "sudo gossip deploy "+a.name+" -retire", "")
}
