package problems

import (
	"strings"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/system/codes"
)

// earlierCode finds a code for a finding of version 0.5.0 or earlier, which has none. It takes the
// code of a known finding that contains the same text.
func earlierCode(f api.Finding, known []api.Finding) string {
	code := codes.Other
	for _, k := range known {
		if strings.Contains(k.Text, f.Text) {
			code = k.Code // the last one, because a wait follows the finding about the store that causes it
		}
	}
	return code
}
