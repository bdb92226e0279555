package twemproxy

import (
	"fmt"
	"os"
	"runtime"
	"slices"

	"github.com/gossip/gossip/lbsync/internal/config"
)

// exposed returns adapter.Actual.Exposed. The default mode stays, because the user of nutcracker is
// unknown, and a file that it cannot read stops all pools.
func (a *Adapter) exposed() string {
	f := a.cfg.Files[0]
	hasPassword := func(p config.Pool) bool { return p.Settings["redis_auth"] != "" }
	if runtime.GOOS == "windows" || !slices.ContainsFunc(a.cfg.Twemproxy.Pools, hasPassword) {
		return ""
	}
	const others = 0o004
	info, err := os.Stat(f.Dest)
	if f.Mode&others != 0 || err == nil && info.Mode()&others == 0 || err != nil && f.Mode != 0 {
		return "" // on purpose, or protected
	}
	return fmt.Sprintf("lets all users of its host read redis_auth in %s", f.Dest)
}
