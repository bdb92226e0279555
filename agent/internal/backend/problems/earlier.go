package problems

import (
	"strings"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/system/codes"
)

// earlierCode returns a code for a finding of release 0.5.0 or earlier: that of a known one with its text.
func earlierCode(f api.Finding, known []api.Finding) string {
	code := codes.Other
	for _, k := range known {
		if strings.Contains(k.Text, f.Text) {
			code = k.Code // the last one, because a wait follows the finding about the store that causes it
		}
	}
	return code
}
