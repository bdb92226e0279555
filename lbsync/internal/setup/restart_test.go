package setup

import (
	"strings"
	"testing"
	"testing/fstest"

	"github.com/gossip/gossip/lbsync/internal/config"
)

func TestOmissions(t *testing.T) {
	t.Parallel()
	const dest = "/etc/haproxy/conf.d/gen.cfg"
	for name, c := range map[string]struct {
		unit, env, main string
		inUse, want     bool
	}{
		"intact":             {debianUnit, `EXTRAOPTS="-f ` + dest + `"`, mainFile, true, false},
		"reset":              {debianUnit, `#EXTRAOPTS="-de"`, mainFile, true, true},
		"reset, and stopped": {debianUnit, "", mainFile, false, true},
		"a directory":        {rhelUnit, "", mainFile, true, false},
		"another HAProxy":    {debianUnit, "", "/srv/haproxy.cfg", false, false},
		"a script":           {"ExecStart={ argv[]=/opt/start ; ignore_errors=no }", "", mainFile, true, false},
		"no systemd":         {"", "", mainFile, false, false},
	} {
		f := facts{files: fstest.MapFS{inFS(envFile): {Data: []byte(c.env)}}, unit: parseUnit("haproxy", c.unit)}
		if c.inUse {
			f.running = []string{"haproxy", "-f", mainFile, "-f", dest}
		}
		got := f.omissions([]config.Target{{}, {HAProxy: &config.HAProxy{Main: c.main}, Files: []config.File{{Dest: dest}}}})
		if (len(got) > 0) != c.want || c.want && (got[0].InUse != c.inUse || !strings.HasSuffix(got[0].Text, dest+"` to EXTRAOPTS in "+envFile)) {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}
