package osservice

import (
	"strings"
	"testing"
)

func TestDataDirFlag(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{
		`agent -config-dir=C:\gossip -data-dir=C:\gossip\data`: `C:\gossip\data`,
		`agent -data-dir=C:\old --data-dir C:\new -node=a`:     `C:\new`,
		`agent -data-dir=data`:                                 "",
		`agent -data-dir`:                                      "",
		`agent -config-dir=C:\gossip as-service`:               "",
	} {
		if got := dataDirFlag(strings.Fields(line)); got != want {
			t.Errorf("%s: got %q, want %q", line, got, want)
		}
	}
}
