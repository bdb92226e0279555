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
	"github.com/gossip/gossip/agent/internal/system/codes"
)

// SetCredentials records the files with the tokens and certificates of this agent.
func (b *Backend) SetCredentials(files access.Files) { b.credentials.Store(&files) }

// expiring returns the certificates and tokens that have an expiry date, by setting, including the
// tokens of the cluster. The errors are about files that cannot be used.
func (b *Backend) expiring(now time.Time) (map[string][]access.Credential, []error) {
	files := b.credentials.Load()
	found, errs := files.Credentials(now)
	if !files.ClusterTokens {
		return found, errs
	}

	if tokens, _ := b.Tokens(); tokens != nil {
		// A token of the cluster was created when its entry was written.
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
	bySetting := slices.Collect(maps.Values(found))
	findings := doctor.ExamineCredentials(now, slices.Concat(bySetting...), errs)
	if unsaved := b.unsavedToken.Load(); unsaved != nil {
		findings = append(findings, *unsaved)
	}
	return findings
}

// ReportUnsavedToken records that the local token could not be saved, for 'gossip status'.
func (b *Backend) ReportUnsavedToken(err error) {
	f := api.Finding{
		Check:  "access",
		Level:  api.LevelWarn,
		Code:   codes.CredentialFile,
		Text:   "administrators and handlers have no local token: " + err.Error(),
		Remedy: "make the directory writable for the service, and restart the agent",
	}
	b.log.Error(f.Text)
	b.unsavedToken.Store(&f)
}

// collectCredentials adds the metrics about tokens and certificates that expire. They are labelled
// by setting, because a caller with a scope must not see the names of tokens.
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

	p.Gauge("gossip_credential_expiry_timestamp_seconds",
		"When the first token or certificate of a setting expires.", expiry...)
	p.Gauge("gossip_credential_faults",
		"Tokens and certificates that expire soon or cannot be read; see 'gossip doctor'.", monitoring.Value(faults))
}
