package localuser

import "testing"

func TestNamespace(t *testing.T) {
	t.Parallel()
	const nobody, rootless = 65534, "         0       1000          1\n         1     100000      65536\n"
	for name, tt := range map[string]struct {
		uidMap     string
		own, outer int64
		hidesRoot  bool
	}{
		"the host":                    {"0 0 4294967295\n", 998, 998, false},
		"PrivateUsers of systemd":     {"0 0 1\n998 998 1\n", 998, 998, false},
		"root of a rootless one":      {rootless, 0, 1000, true},
		"a user of a rootless one":    {rootless, 100, 100099, true},
		"userns-remap of Docker":      {"0 231072 65536\n", 100, 231172, true},
		"only the user keeps its UID": {"1000 1000 1\n", 1000, 1000, true},
	} {
		ns := parseNamespace(tt.uidMap, tt.own, nobody)
		if ns.MayBeOuterRoot(nobody) != tt.hidesRoot || ns.MayBeOuterRoot(33) || ns.OuterID != tt.outer {
			t.Errorf("%s: got %+v", name, ns)
		}
	}
}
