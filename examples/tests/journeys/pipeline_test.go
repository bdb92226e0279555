package journeys

import "fmt"

const newTokenOfWeb = "sudo gossip token new ci-web -level write -key deploy/web/release"

// prepareCI gives the host outside the program without an agent, and a user without rights on edge.
func (c *cluster) prepareCI() {
	c.Helper()
	c.run(edge, "sudo useradd -m ci; sudo cp -r .ssh ~ci; sudo chown -R ci ~ci/.ssh")
	c.run(outside, "ssh edge cat /usr/bin/gossip | sudo install /dev/stdin /usr/local/bin/gossip")
}

// pipeline deploys one service from the host outside, over SSH and with a token for only that service.
type pipeline struct {
	c        *cluster
	service  string
	checkout string // has the keys and the token
	files    string // the folder of the release in the checkout
	target   string // the folder on the hosts
}

func (p pipeline) createToken() {
	p.c.Helper()
	p.run(p.c.adapt(application, "token new", "deploy-shop", "ci-"+p.service, "shop", p.service))
}

func (p pipeline) job(script string) string {
	return fmt.Sprintf("cd %s; export GOSSIP_RPC_ADDR=ssh://ci@edge GOSSIP_TOKEN_FILE=$PWD/%s.token\n%s", p.checkout, p.service, script)
}

func (p pipeline) run(script string) string {
	p.c.Helper()
	return p.c.run(outside, p.job(script))
}

// ends checks the exit code of a job, and that it prints all the words.
func (p pipeline) ends(code int, script string, words ...string) {
	p.c.Helper()
	p.c.endsOn(outside, code, p.job(script), words...)
}

// begin starts a job in the background, with its output in a file of the checkout.
func (p pipeline) begin(file, script string) {
	p.c.Helper()
	p.run(": >" + file + "; (set +e; " + script + "; echo exit $?) >" + file + " 2>&1 </dev/null &")
}

// prints waits until a job of begin has printed a line with a pattern.
func (p pipeline) prints(file, pattern string) {
	p.c.Helper()
	p.run(fmt.Sprintf("until grep -qE '^exit|%s' %s; do sleep 0.2; done; cat %[2]s; grep -qE '%[1]s' %[2]s", pattern, file))
}

// finishes is ends for a job of begin.
func (p pipeline) finishes(code int, file string, words ...string) {
	p.c.Helper()
	p.ends(code, fmt.Sprintf("until grep -q ^exit %s; do sleep 0.5; done; cat %[1]s; $(tail -n 1 %[1]s)", file), words...)
}

// command returns the deploy of a tag with the files. Further options can follow.
func (p pipeline) command(tag string) string {
	return fmt.Sprintf("gossip deploy %[1]s %s -files %s -key-file %[1]s.deploy-key", p.service, tag, p.files)
}

// commandWithLog is command for a deploy whose log the test reads.
func (p pipeline) commandWithLog(tag string) string { return p.command(tag) + " -show-log" }

// deploy edits the files, and deploys them with a short watch.
func (p pipeline) deploy(tag, edit string) {
	p.c.Helper()
	p.ends(0, "(cd "+p.files+"; "+edit+")\n"+p.command(tag)+" -watch 1s", "Deployed")
}

// branch returns a pipeline for an edited copy of the files.
func (p pipeline) branch(edit string) pipeline {
	p.c.Helper()
	p.run("rm -rf branch; cp -r " + p.files + " branch; cd branch\n" + edit)
	p.files = "branch"
	return p
}

// delivered checks that hosts have each file of the release.
func (p pipeline) delivered(hosts ...string) {
	p.c.Helper()
	sums := p.run("cd " + p.files + "; find -type f -exec sha256sum {} +")
	for _, host := range hosts {
		p.c.run(host, "sudo env -C "+p.target+" sha256sum -c <<<'"+sums+"'")
	}
}

// keeps returns a function that fails the test unless the hosts have the same files as now.
func (p pipeline) keeps(hosts ...string) func() {
	p.c.Helper()
	return p.c.unchanged("sudo find "+p.target+` -type f -printf '%p %u %m\n' -exec sha256sum {} + | sort`, hosts...)
}
