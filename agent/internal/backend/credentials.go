package backend

import (
	"maps"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/backend/monitoring"
	"github.com/gossip/gossip/agent/internal/cluster/doctor"
	"github.com/gossip/gossip/agent/internal/entries/kv"
)

// SetCredentials records the files with the tokens and certificates of this agent.
func (b *Backend) SetCredentials(files access.Files) { b.credentials.Store(&files) }

// expiring is access.Files.Credentials with the tokens of the cluster.
func (b *Backend) expiring(now time.Time) (map[string][]access.Credential, []error) {
	files := b.credentials.Load()
	found, errs := files.Credentials(now)
	if !files.ClusterTokens {
		return found, errs
	}
	if tokens, _ := b.Tokens(); tokens != nil {
		all := tokens.List()
		for i, t := range all {
			if e := b.cfg.Entries.Get(kv.TokenPrefix + t.Name); e != nil {
				all[i].Created = e.Version.Time()
			}
		}
		if list := access.Expiring(all, now); len(list) > 0 {
			found["cluster_tokens"] = list
		}
	}
	return found, errs
}

func (b *Backend) examineCredentials() []api.Finding {
	now := time.Now()
	found, errs := b.expiring(now)
	return doctor.ExamineCredentials(now, slices.Concat(slices.Collect(maps.Values(found))...), errs)
}

// collectCredentials adds their metrics by setting, because a scope does not include the names of tokens.
func (s Session) collectCredentials(p *monitoring.Page) {
	now := time.Now()
	found, errs := s.b.expiring(now)
	var expiry []monitoring.Sample
	faults := len(errs)
	for _, setting := range slices.Sorted(maps.Keys(found)) {
		first := slices.MinFunc(found[setting], access.ByExpiry)
		expiry = append(expiry, monitoring.Sample{
			Value:  float64(first.Expires.Unix()),
			Labels: []string{"setting", setting},
		})
		for _, c := range found[setting] {
			if c.Due(now) {
				faults++
			}
		}
	}
	p.Gauge("gossip_credential_expiry_timestamp_seconds", "When the first token or certificate of a setting expires.", expiry...)
	p.Gauge("gossip_credential_faults", "Tokens and certificates that expire soon or cannot be read; see 'gossip doctor'.", monitoring.Value(faults))
}
