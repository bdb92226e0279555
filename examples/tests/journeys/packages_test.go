package journeys

import (
	"fmt"
	"path"
)

// installBoth returns a command that installs both packages.
func (c *cluster) installBoth() string {
	return fmt.Sprintf("sudo apt install ./gossip{,-lbsync}_%s_amd64.deb", packageVersions(c.T, threeHosts)[0])
}

// rejectedSettings upgrades gossip-lbsync while its settings have a mistake.
func (c *cluster) rejectedSettings() {
	const process = "systemctl show -p InvocationID -p ActiveState gossip-lbsync"
	before := c.run(edge, process)
	c.run(edge, "echo 'mistake = 1' | sudo tee -a /etc/gossip/lbsync.hcl")
	c.await(edge, "! "+c.installBoth()+" --reinstall", "mistake")
	c.await(edge, process, before)
	c.run(edge, "sudo sed -i /^mistake/d /etc/gossip/lbsync.hcl; "+c.installBoth())
	if c.run(edge, process) == before {
		c.Error("the upgrade has not restarted gossip-lbsync")
	}
}

// rejectedDropIns upgrades each program while a drop-in gives it a file with an unknown setting.
func (c *cluster) rejectedDropIns() {
	for _, p := range []struct{ unit, command, setting, cause string }{
		{
			"gossip", "gossip agent -config-dir=/etc/gossip/agent.d -config-file=/etc/gossip/own.hcl",
			"handler_concurrency = 2", "the old one keeps running",
		},
		{
			"gossip-lbsync", "gossip-lbsync run -config /etc/gossip/lbsync.hcl -config=/etc/gossip/own.hcl",
			"service \"own\" {\n  guard {\n    flap {}\n  }\n}", "flap",
		},
	} {
		dropIn := "/etc/systemd/system/" + p.unit + ".service.d/own.conf"
		restart := "sudo systemctl daemon-reload; sudo systemctl restart " + p.unit
		process := "systemctl show -p InvocationID -p ActiveState " + p.unit
		c.install(edge, "/etc/gossip/own.hcl", "# no settings")
		c.run(edge, "sudo mkdir -p "+path.Dir(dropIn))
		c.install(edge, dropIn, "[Service]\nExecStart=\nExecStart=/usr/bin/"+p.command)
		before := c.run(edge, restart+"; "+process)

		c.install(edge, "/etc/gossip/own.hcl", p.setting)
		c.await(edge, "! "+c.installBoth()+" --reinstall", p.cause)
		c.await(edge, process, before)

		c.install(edge, "/etc/gossip/own.hcl", "# no settings")
		c.run(edge, c.installBoth())
		if c.run(edge, process) == before {
			c.Errorf("the upgrade has not restarted %s", p.unit)
		}
		c.run(edge, "sudo rm /etc/gossip/own.hcl "+dropIn+"; sudo rmdir --ignore-fail-on-non-empty "+path.Dir(dropIn))
		c.run(edge, restart)
	}
	c.healthy()
}

// reinstall removes the packages and installs them again. Each unit must return to its state.
func (c *cluster) reinstall() {
	const (
		remove = "sudo apt remove gossip gossip-lbsync"
		units  = "gossip gossip-dns gossip-lbsync"
		states = "systemctl show -p ActiveState -p UnitFileState gossip-pre-stop " + units
	)
	before := c.run(edge, states)
	c.run(edge, remove)
	c.await(edge, "! systemctl is-active gossip-pre-stop", "inactive")
	c.run(web1, "gossip service update web -- true") // does not wait for edge
	c.run(edge, c.installBoth())
	c.await(edge, states, before)

	before = c.run(edge, "sudo systemctl stop gossip-lbsync gossip; sudo systemctl stop gossip-pre-stop; sudo systemctl -q disable gossip; "+states)
	c.run(edge, remove+"; "+c.installBoth())
	c.await(edge, states, before)
	c.eraseAsRPM()
	c.run(edge, "sudo systemctl enable --now "+units)
	c.healthy()
}

// eraseAsRPM runs the scripts with the arguments of RPM, which renames edited settings between them.
func (c *cluster) eraseAsRPM() {
	const script, file = "sudo /var/lib/dpkg/info/gossip.", "/etc/gossip/agent.d/agent.hcl"
	c.run(edge, script+"prerm 0")
	c.run(edge, "sudo mv "+file+" "+file+".rpmsave")
	c.run(edge, script+"postrm 0")
	c.run(edge, script+"postinst 1")
	c.run(edge, "sudo cmp "+file+" "+file+".rpmsave")
	c.run(edge, "sudo rm "+file+".rpmsave")
}

// agentAsRoot starts the service after root has run the agent by hand. Files outside of the data
// directory must keep their owner.
func (c *cluster) agentAsRoot() {
	c.run(edge, `sudo systemctl stop gossip
		sudo systemd-run -u by-hand -p Type=notify gossip agent -config-dir /etc/gossip/agent.d
		gossip tags -set by=hand; sudo systemctl stop by-hand
		sudo mkdir /var/outside; sudo touch /var/outside/{a,b}
		sudo ln -s /var/outside /var/lib/gossip/soft; sudo ln /var/outside/b /var/lib/gossip/hard
		sudo systemctl start gossip`)
	c.await(edge, "stat -c %U /var/outside{,/a,/b}", "root root root")
	c.await(edge, "gossip members edge", "by=hand")
	c.run(edge, "gossip tags -delete by; sudo rm /var/lib/gossip/{soft,hard}")
	c.healthy()
}
