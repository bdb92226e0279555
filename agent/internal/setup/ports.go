package setup

import (
	"fmt"
	"path/filepath"
	"strings"

	"github.com/gossip/gossip/agent/internal/system/ports"
)

// checkDefaultPorts returns an error if another program has the default address of DNS or HTTP. The
// agent would start without it. A configured address needs no check, because it ends the start.
func (h host) checkDefaultPorts() error {
	if h.service.active || h.service.starting {
		return nil // the agent itself may have them
	}

	var addrs, settings []string
	if !h.cfg.DNSAddrSet && ports.Taken(h.cfg.DNSAddr) {
		addrs = append(addrs, h.cfg.DNSAddr)
		settings = append(settings, "dns_addr")
	}
	if !h.cfg.HTTPAddrSet && ports.TakenTCP(h.cfg.HTTPAddr) {
		addrs = append(addrs, h.cfg.HTTPAddr)
		settings = append(settings, "http_addr")
	}
	if len(addrs) == 0 {
		return nil
	}
	return fmt.Errorf("another program, such as Consul, has taken %s; stop it, or set %s in a file in %s",
		strings.Join(addrs, " and "), strings.Join(settings, " and "), filepath.Dir(h.paths.settings))
}
