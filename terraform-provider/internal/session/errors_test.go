package session

import (
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
)

// Over SSH, users rarely have a token, and need the group instead.
func TestHintNamesTheGroupOverSSH(t *testing.T) {
	t.Parallel()
	for addr, want := range map[string]bool{"ssh://admin@edge": true, "10.0.0.1:7373": false} {
		failure := &Error{Addr: addr, Err: &client.RemoteError{Message: string(api.ErrAuthRequired)}}
		if hint := failure.Hint(); strings.Contains(hint, "usermod -aG gossip") != want || !strings.Contains(hint, "`token`") {
			t.Errorf("the hint for %s is %q", addr, hint)
		}
	}
}
