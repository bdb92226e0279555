package twemproxy

import (
	"fmt"
	"os"
	"runtime"
	"slices"

	"github.com/gossip/gossip/lbsync/internal/config"
)

// exposed returns a warning if all users can read a password in the file, and otherwise "". The
// file does not get a stricter default mode, because the user of nutcracker is unknown, and a file
// that it cannot read stops all pools.
func (a *Adapter) exposed() string {
	f := a.cfg.Files[0]
	hasPassword := func(p config.Pool) bool { return p.Settings["redis_auth"] != "" }
	if runtime.GOOS == "windows" || !slices.ContainsFunc(a.cfg.Twemproxy.Pools, hasPassword) {
		return ""
	}

	const readableByAll = 0o004
	info, err := os.Stat(f.Dest)
	onPurpose := f.Mode&readableByAll != 0
	protected := err == nil && info.Mode()&readableByAll == 0
	getsConfiguredMode := err != nil && f.Mode != 0 // the file is yet to be written
	if onPurpose || protected || getsConfiguredMode {
		return ""
	}
	return fmt.Sprintf("lets all users of its host read redis_auth in %s", f.Dest)
}
