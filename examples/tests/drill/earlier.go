package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// buildScript builds the daemons of version $1, which is the commit $3, into the folder $2.
const buildScript = `work=$2.$$; mkdir -p "$work"; trap 'rm -rf "$work"' EXIT
git archive -o "$work/source.tar" "$3"
cd "$work"; tar -xf source.tar
GOWORK=$PWD/go.work CGO_ENABLED=0 go build -trimpath -buildvcs=false -o bin/ \
	-ldflags "-s -X main.version=v$1 -X main.commit=$3" \
	./agent/cmd/gossip ./lbsync/cmd/gossip-lbsync
[ -d "$2" ] || mv bin "$2"`

// buildEarlier returns the folder with the programs of the last release. It builds them once.
func buildEarlier() (string, error) {
	list, err := os.ReadFile(".ci/releases")
	if err != nil {
		return "", fmt.Errorf("%w; run drills at the top of a full clone", err)
	}
	words := strings.Fields(string(list))
	version, commit := words[len(words)-2], words[len(words)-1]

	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	dir := filepath.Join(cache, "gossip", "drill-"+commit)
	if _, err := os.Stat(dir); err == nil {
		return dir, nil
	}
	out, err := exec.Command("sh", "-ec", buildScript, "sh", version, dir, commit).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("cannot build release %s; run drills at the top of a full clone: %w\n%s",
			version, err, out)
	}
	return dir, nil
}
