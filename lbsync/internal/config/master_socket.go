package config

import "strings"

// NeedMaster returns the services for whose changes of primary the target lacks HAProxy's master
// socket. The Runtime API closes only the connections of the current worker.
func (t Target) NeedMaster() (services []string) {
	if t.HAProxy == nil || t.HAProxy.Runtime.Socket == "" || t.Reload.Master != "" {
		return nil
	}
	for _, name := range t.Services {
		if t.PassesTCP(name) {
			services = append(services, name)
		}
	}
	return services
}

// NoMasterText warns of the services of Target.NeedMaster. It is a sentence without its
// subject. RHEL starts HAProxy without a master socket.
func NoMasterText(services []string) string {
	return "is used without a master socket, so connections from before a reload stay on a former primary of " +
		strings.Join(services, ", ")
}

// NoMasterRemedy is the remedy for NoMasterText.
const NoMasterRemedy = "restart haproxy with `-S /run/haproxy-master.sock`, " +
	"replace the reload block of gossip-lbsync by `reload { master = \"/run/haproxy-master.sock\" }`, and reload gossip-lbsync"
