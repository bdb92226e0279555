package journeys

import (
	"time"

	"github.com/gossip/gossip/examples/tests/internal/hosts"
)

// stopTime limits the whole shutdown of a host, of which the drain may take 30 s.
const stopTime = 30 * time.Second

// lateWeb makes the web server one that systemd stops first of all, and that listens after the agent.
const lateWeb = `sudo mkdir -p /etc/systemd/system/web.service.d
printf '[Unit]\nAfter=multi-user.target\n[Service]\nExecStartPre=sleep 2\n' | sudo tee /etc/systemd/system/web.service.d/late.conf
sudo systemctl daemon-reload`

// machines is machine for several hosts at the same time.
func (c *cluster) machines(action string, names ...string) {
	c.Helper()
	check(c.T, hosts.OnEach(names, func(host string) (string, error) {
		return expect(hosts.Command(c.dir, action, host), "")
	}))
}

func (j *journey) powerOff(hosts ...string) {
	j.Helper()
	start := time.Now()
	j.machines("poweroff", hosts...)
	took := time.Since(start)
	if j.Logf("%s: off after %.1f s", hosts, took.Seconds()); took > stopTime {
		j.Errorf("the shutdown took more than %v", stopTime)
	}
}

// rebootWebHost stops each web host in turn. No request may fail, or go to a host that is gone.
func (j *journey) rebootWebHost() {
	defer j.noRedispatches(edge)()
	defer j.noRedispatches(edge2)()
	j.run(web3, "gossip service pre-stop; sudo systemctl stop gossip-pre-stop; sudo systemctl restart gossip; sudo systemctl restart gossip-pre-stop gossip")
	j.await(web3, "systemctl is-active gossip-pre-stop; sudo journalctl -u gossip-pre-stop | { ! grep draining; }", "active")
	j.returned()

	j.run(web3, lateWeb)
	defer j.run(web3, "sudo rm /etc/systemd/system/web.service.d/late.conf; sudo systemctl daemon-reload")
	j.machine("reboot", web3)
	j.returned()
	// Load balancers repeat a refused request, so only a long one would show a wrong order.
	j.await(web3, "sudo journalctl -o cat -u gossip-pre-stop -u web | grep -E '^(The host can shut down|Stopping web)' | tail -n 2",
		"restart the agent. Stopping web")

	j.powerOff(web2)
	j.machine("start", web2)
	j.returned()

	j.run(web3, "gossip service drain on")
	j.powerOff(web3)
	j.machine("start", web3)
	j.await(web3, "gossip service ls", "passing, draining")
	j.run(web3, "gossip service drain off")
	j.returned()
}

// powerOffAll begins with a load balancer that has just died.
func (j *journey) powerOffAll() {
	j.machine("cut", edge2)
	j.powerOff(web2, web3, edge)
	j.machines("start", web2, web3)
	j.await(web2, "gossip resolve web.service", "10.0.0.1") // the load balancers do not start without it
	j.machines("start", edge, edge2)
	j.recovered()
}
