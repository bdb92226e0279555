package doctor

import (
	"slices"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/system/codes"
)

const checkCredentials = "expiry"

// ExamineCredentials returns the findings about the tokens and certificates of this agent. errs are
// the errors of their files. It reports each credential that expires soon. The first to expire is
// always reported, even if it needs no action.
func ExamineCredentials(now time.Time, list []access.Credential, errs []error) (found []api.Finding) {
	for _, err := range errs {
		found = append(found, api.Finding{
			Check:  "access",
			Level:  api.LevelFault,
			Code:   codes.CredentialFile,
			Text:   err.Error(),
			Remedy: "repair the file; the agent would not start with it",
		})
	}

	byExpiry := slices.SortedFunc(slices.Values(list), access.ByExpiry)
	for i, c := range byExpiry {
		f := api.Finding{Check: checkCredentials, Level: api.LevelOK, Text: c.Describe(now)}
		switch {
		case c.Due(now):
			f.Level = api.LevelFault
			f.Code = codes.CredentialExpires
			f.Remedy = "renew it; remove a token or authority from its file when no client needs it"
		case !c.Token && c.Expires.Sub(now) < access.ExpiryNotice:
			// A certificate that expires soon, but is not due for renewal yet.
			f.Level = api.LevelWarn
			f.Code = codes.CredentialExpires
			f.Remedy = "it is short-lived; make sure that a program renews it"
		case i > 0:
			continue // it needs no action, and another one expires earlier
		}
		found = append(found, f)
	}
	return found
}
