package twemproxy

import (
	"os"

	"github.com/gossip/gossip/lbsync/internal/config"
)

// Exposed returns adapter.Actual.Exposed of a target, without asking twemproxy. It is empty while the
// file has no password, as after CheckSecrets has refused one.
func Exposed(t config.Target) string {
	text, _ := os.ReadFile(t.Files[0].Dest) // a file that this user cannot read is not exposed
	if len(passwords(text)) == 0 {
		return ""
	}
	return (&Adapter{cfg: t}).exposed()
}
