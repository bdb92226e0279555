package browser

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"
)

// balance runs gossip-lbsync for the service web on an agent. reload is the block of its target, or "".
func (a agent) balance(t *testing.T, reload string) {
	t.Helper()
	background(t, map[string]string{"servers.tmpl": "servers\n", "lbsync.hcl": fmt.Sprintf(`state_dir = "state"
source "gossip" { address = "%s:7373" }
service "web" {
  endpoint { allow_loopback = true }
}
target "template" "proxy" {
  services = ["web"]
  file {
    template = "servers.tmpl"
    dest     = "servers.conf"
  }
  %s
}
`, a.host, reload)}, "gossip-lbsync", "run", "-config", "lbsync.hcl")
}

// awaitFault returns the texts and remedies of 'gossip status' as soon as it has a fault.
func (a agent) awaitFault(t *testing.T) (texts []string) {
	t.Helper()
	s := stage(t)
	for end := time.Now().Add(time.Minute + patience); ; time.Sleep(time.Second) {
		out, _ := s.Cmd(t.Context(), nil, "gossip", "status", "-format=json", "-rpc-addr="+a.host+":7373").Output()
		var status struct {
			Level     string
			Attention []struct{ Text, Remedy string }
		}
		if json.Unmarshal(out, &status) == nil && status.Level == "fault" {
			for _, p := range status.Attention {
				texts = append(texts, p.Text, p.Remedy)
			}
			return texts
		}
		if time.Now().After(end) {
			t.Fatalf("no fault in %s", out)
		}
	}
}

func TestLoadBalancers(t *testing.T) {
	agents := start(t, []string{"web-1", "lb-1", "lb-2"}, "-default-level=read", "-tag=svc:web=8080")
	p := open(t, agents[0].url())
	p.sees("All 3 members are alive, all services are available", "Nothing needs attention")
	p.visit("#/services/web")
	p.sees("3 of 3 instances")
	p.until(`!document.body.innerText.includes('Load balancers')`)

	agents[1].balance(t, "")
	agents[2].balance(t, `reload { pid_file = "<i>proxy.pid" }`)
	p.sees("Load balancers ok lb-1", "ok lb-2")
	status := agents[0].awaitFault(t)
	p.sees("web degraded", "1 load balancer has a fault", "ok lb-1", "fault lb-2", "template/proxy does not run", "<i>proxy.pid does not exist")
	p.shot("service-balancers")
	p.fitsPhone("service-balancers")

	p.visit("#/")
	p.sees(append(status, "A load balancer has a fault", "load balancer on lb-2: template/proxy does not run")...)
	p.until(fmt.Sprintf(`document.querySelectorAll('a.problem').length === %d && document.querySelector('.headline.bad') && !document.querySelector('main i')`,
		len(status)/2))
	p.shot("overview-balancers")
}
