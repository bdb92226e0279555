package dnsbridge

import (
	"fmt"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/x/textfile"
	"github.com/gossip/gossip/dnsserver"
	"github.com/gossip/gossip/dnsserver/dnssec"
	"github.com/gossip/gossip/dnsserver/zone"
)

// newSigner reads the DNSSEC keys from files. It returns nil if there are no files, and an error for
// a key of a zone that this agent does not serve.
func newSigner(files []string, z *zone.Zone) (*dnssec.Signer, error) {
	if len(files) == 0 {
		return nil, nil
	}

	var served []string
	for _, r := range z.All() {
		served = append(served, r.Origin())
	}

	var keys []*dnssec.Key
	for _, file := range files {
		k, err := dnssec.Load(textfile.ReadFile, file)
		if err != nil {
			return nil, err
		}
		if !slices.Contains(served, k.Zone()) {
			return nil, fmt.Errorf("key %s is for the zone %s, but this agent serves %s", file, k.Zone(), z.Origin())
		}
		keys = append(keys, k)
	}
	return dnssec.NewSigner(keys)
}

// Prepare reads the certificate, secrets, keys and access rules of new settings, and returns a
// function that puts them into use. If there is an error, nothing changes. Queries, transfers and
// notifications in progress are not interrupted. All other settings stay the same. It must not run
// concurrently.
func (b *Bridge) Prepare(next Config) (commit func(), err error) {
	peers, err := newPeers(next.Replication)
	if err != nil {
		return nil, fmt.Errorf("dns: %w", err)
	}

	signer, err := newSigner(next.SigningKeys, b.empty)
	if err != nil {
		return nil, fmt.Errorf("dns: %w", err)
	}
	old := b.signer.Load()
	if signer.Equal(old) {
		signer = old // keeps its cached signatures
	}

	commitServer, err := b.server.Prepare(dnsserver.Credentials{
		TLSCert:    next.Server.TLSCert,
		TLSKey:     next.Server.TLSKey,
		CookieFile: next.Server.CookieFile,
		Keys:       peers.keys,
		Signer:     signer,
	})
	if err != nil {
		return nil, err
	}

	return func() {
		if !peers.keys.Equal(b.replication.keys.Load()) {
			b.log.Info("TSIG keys were replaced", "keys", listed(peers.keys.Names()))
		}
		if signer != old {
			b.log.Info("DNSSEC keys were replaced", "keys", listed(signer.Keys()))
		}
		commitServer()
		b.signer.Store(signer)
		b.replication.setPeers(peers)
	}, nil
}

func listed(names []string) string {
	if len(names) == 0 {
		return "none"
	}
	return strings.Join(names, ", ")
}
