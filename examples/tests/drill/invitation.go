package main

import (
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/gossip/gossip/examples/tests/internal/oracle"
)

// Files of an invited host.
const (
	configDir      = "agent.d"
	invitedKeyring = "data/keyring"
)

// invited makes a fleet one that gossip init and gossip join set up. They need a data directory.
func invited(f *fleet) {
	f.invited = true
	f.named = true
	f.keyed = true
	f.keyInSettings = false
	if f.losses {
		f.storage = persistent
	} else if f.storage == noDataDir {
		f.storage = emptyDir
	}
}

var invitationText = regexp.MustCompile(`gossip1-\S+`)

// setUpHost runs a command that writes the files of an invited host, and returns the invitation in its
// output, if there is one.
func (d *drill) setUpHost(h *host, args ...string) string {
	args = append(args, "-config-dir", d.path(h, configDir), "-data-dir", d.path(h, "data"), "-no-start")
	if h.wan != "" {
		args = append(args, "-advertise", h.addr)
	}
	return invitationText.FindString(d.gossip(h, args...))
}

// seedOptions names the seeds of a cluster, unless its only seed is the default of the command.
func (d *drill) seedOptions(c *cluster) (args []string) {
	var seeds []string
	d.must(json.Unmarshal([]byte(c.settings.seeds), &seeds))
	for _, seed := range seeds {
		if !d.fleet.oneSeed {
			args = append(args, "-seed", seed)
		}
	}
	return args
}

// initCluster makes a host the founder of its cluster, and returns the settings of the cluster.
func (d *drill) initCluster(h *host) settings {
	s := &h.cluster.settings
	s.invitation = d.setUpHost(h, append([]string{"init", s.name}, d.seedOptions(h.cluster)...)...)
	s.invitedSeeds = s.seeds
	s.keys = d.readKeyring(h)
	return *s
}

// joinCluster gives a host an invitation that it does not have yet.
func (d *drill) joinCluster(h *host, s settings) {
	switch h.settings.invitation {
	case s.invitation:
		// The host has already joined with it.
	case "":
		d.setUpHost(h, "join", s.invitation)
	default: // it comes from another cluster, or has missed a change of the key
		d.setUpHost(h, "join", s.invitation, "-move")
	}
}

func (d *drill) invite(h *host) string { return strings.TrimSpace(d.gossip(h, "invite")) }

func (d *drill) readKeyring(h *host) string {
	name := "keyring"
	if d.fleet.invited {
		name = invitedKeyring
	}
	return strings.Join(strings.Fields(d.read(d.path(h, name))), "")
}

// copySetup gives a clone the files that gossip join has written on its source.
func (d *drill) copySetup(source, clone *host) {
	files, err := os.ReadDir(d.path(source, configDir))
	d.must(err)
	for _, f := range files {
		name := filepath.Join(configDir, f.Name())
		text := d.read(d.path(source, name))
		text = strings.ReplaceAll(text, d.path(source, ""), d.path(clone, ""))
		d.write(filepath.Join(clone.id, name), text)
	}
	clone.settings = source.settings
}

// lookUpKey asks the agent for a key that exists.
func (n *namespace) lookUpKey(key string) oracle.Lookup {
	l := oracle.Lookup{Asked: time.Now(), What: "the key " + key}
	status, _, _ := n.get(httpAddr, "/v1/kv/"+key) // an error neither finds nor denies
	l.Found = status == http.StatusOK
	l.Denied = status == http.StatusNotFound
	return l
}

// lookUpService asks the agent for a service that has an instance, by DNS and by HTTP.
func (n *namespace) lookUpService(name string) []oracle.Lookup {
	byDNS := oracle.Lookup{Asked: time.Now(), What: name + ".service in DNS"}
	addrs, denied := n.resolve(name + ".service")
	byDNS.Found = len(addrs) > 0
	byDNS.Denied = denied

	byHTTP := oracle.Lookup{Asked: time.Now(), What: "the service " + name}
	var instances []json.RawMessage
	err := n.getJSON("/v1/health/service/"+name, &instances)
	byHTTP.Found = len(instances) > 0
	byHTTP.Denied = err == nil && len(instances) == 0
	return []oracle.Lookup{byDNS, byHTTP}
}
