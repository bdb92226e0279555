package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// earlierVersion is the last version of gossip without invitations.
const earlierVersion = "0.3.0"

// buildScript builds the daemons of version $1 into the folder $2. They report the commit as their
// version, as in a clone without tags.
const buildScript = `commit=$(sed -n "s/^$1 //p" .ci/releases)
work=$2.$$; mkdir -p "$work"; trap 'rm -rf "$work"' EXIT
git archive -o "$work/source.tar" "$commit"
cd "$work"; tar -xf source.tar
GOWORK=$PWD/go.work CGO_ENABLED=0 go build -trimpath -buildvcs=false -o bin/ \
	-ldflags "-s -X main.version=$(printf %.7s "$commit") -X main.commit=$commit" \
	./agent/cmd/gossip ./lbsync/cmd/gossip-lbsync
[ -d "$2" ] || mv bin "$2"`

// buildEarlier returns the folder with the programs of earlierVersion. It builds them once.
func buildEarlier() (string, error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	dir := filepath.Join(cache, "gossip", "drill-"+earlierVersion)
	if _, err := os.Stat(dir); err == nil {
		return dir, nil
	}
	out, err := exec.Command("sh", "-ec", buildScript, "sh", earlierVersion, dir).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("cannot build release %s; run drills at the top of a full clone: %w\n%s",
			earlierVersion, err, out)
	}
	return dir, nil
}
