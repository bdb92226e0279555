package clustertest

import (
	"encoding/base64"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/nodedir"
	"github.com/gossip/gossip/agent/internal/simulation/inmemory"
	"github.com/gossip/gossip/agent/x/invitation"
)

// Invitation returns the invitation to a new cluster.
func (f Fleet) Invitation(name string, seeds ...int) invitation.Invitation {
	var addrs []string
	for _, seed := range seeds {
		addrs = append(addrs, inmemory.Addr(seed).String())
	}
	inv, err := invitation.New(name, addrs)
	f.Must(err)
	return inv
}

// DataDir returns the data_dir of a host with an invitation.
func (f Fleet) DataDir(host int) string { return filepath.Join(f.Dir, fmt.Sprint("host", host)) }

// InvitedConfig returns a function that gives a host the settings for an invitation.
func (f Fleet) InvitedConfig(inv invitation.Invitation, host int) func(*agent.Config) {
	text, err := inv.Encode()
	f.Must(err)
	return func(cfg *agent.Config) {
		cfg.Invitation = agent.Secret(text)
		cfg.DataDir = f.DataDir(host)
		cfg.DNSAddr = ""
	}
}

// Invite starts hosts with an invitation, and gives them the time that the manual promises.
func (f Fleet) Invite(inv invitation.Invitation, hosts ...int) {
	for _, i := range hosts {
		f.Start(inmemory.Name(i), inmemory.Addr(i), f.InvitedConfig(inv, i))
	}
	time.Sleep(10 * time.Second)
}

// MarkFounder lets a host found the cluster of an invitation at its next start.
func (f Fleet) MarkFounder(inv invitation.Invitation, host int) {
	f.Must(os.MkdirAll(f.DataDir(host), 0o700))
	f.Must(os.WriteFile(filepath.Join(f.DataDir(host), nodedir.FounderFile), []byte(inv.Store+"\n"), 0o600))
}

// Rebuild stops hosts that Invite has started, and deletes their data.
func (f Fleet) Rebuild(hosts ...int) {
	for _, i := range hosts {
		f.Down(i)
		f.Must(os.RemoveAll(f.DataDir(i)))
	}
}

// Found is `gossip cluster found`. It checks whether that has founded the cluster.
func (f Fleet) Found(host int, req api.ClusterFoundRequest, want bool) {
	f.T.Helper()
	if resp, err := f.Nth(host).Client().ClusterFound(f.T.Context(), req); err != nil || resp.Founded != want {
		f.T.Fatalf("founding on host %d: got %+v, %v", host, resp, err)
	}
}

// RotateKey replaces the gossip key of a host's cluster.
func (f Fleet) RotateKey(host int, old, next []byte) {
	for i, command := range []string{api.CommandInstallKey, api.CommandUseKey, api.CommandRemoveKey} {
		_, err := f.Nth(host).Session().Keys(f.T.Context(), command, base64.StdEncoding.EncodeToString([][]byte{next, next, old}[i]))
		f.Must(err)
	}
}
