//go:build linux && long

package main

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var dnf = client{
	programs: []string{"dnf"},
	get:      getWithDnf,

	packages: "releases/*/*.rpm", lists: "repodata/*.gz", index: "repodata/repomd.xml",
	badPackage: "checksum doesn't match", badList: "checksum doesn't match",
	badSignature: "GPG signature verification error", unknownKey: "GPG signature verification error",
}

// runDnf runs a command in a directory that stands for the host, with the repository's file of the manual.
// As on Fedora, dnf by default continues without a repository that it rejects.
func runDnf(t *testing.T, host, url, keyFile, command string) error {
	settings := regexp.MustCompile(`(?ms)^\[gossip\].*^END`).FindString(block(t, "reference/install", "gossip.repo"))
	settings = strings.NewReplacer(manualURL, url, "/etc/pki/rpm-gpg/gossip.asc", keyFile, "END", "").Replace(settings)

	_, err := shell(host, `mkdir -p repos; echo "$SETTINGS" >repos/gossip.repo
		printf '[main]\nskip_if_unavailable=1\n' >dnf.conf
		dnf --installroot="$PWD" --config="$PWD/dnf.conf" --setopt=reposdir="$PWD/repos" --releasever=1 --noplugins \
			-y --enablerepo=gossip `+command, "SETTINGS="+settings, "HOME="+host)
	return err
}

func getWithDnf(t *testing.T, url, keyFile, version string) (string, error) {
	host := t.TempDir()
	if version != "" {
		version = "-" + version
	}
	return installedText(host, runDnf(t, host, url, keyFile, "install gossip"+version))
}

func needDnf(t *testing.T) {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("dnf needs root")
	}
	need(t, "dnf")
}

func TestDnf(t *testing.T) {
	needDnf(t)
	testClient(t, dnf)
}

// A rejected repository must not look like an upgrade that had nothing to do.
func TestDnfUpgradeFailsWithoutSignature(t *testing.T) {
	t.Parallel()
	needDnf(t)
	dir, host := published(t, "1.0.0"), t.TempDir()
	url := serve(t, dir)
	check(t, runDnf(t, host, url, keyOf(dir), "install gossip"))

	edit(t, dir, dnf.index, func(index []byte) []byte { return append(index, '\n') })
	wantError(t, runDnf(t, host, url, keyOf(dir), "upgrade --refresh gossip"), dnf.badSignature)
}

// dnf must forget its copy of the key, which has the old date of expiry.
func TestManualDeletesTheKeyOfDnf(t *testing.T) {
	t.Parallel()
	needDnf(t)
	dir, host := published(t, "1.0.0"), t.TempDir()
	url := serve(t, dir)
	check(t, runDnf(t, host, url, keyOf(dir), "install gossip"))
	copies := func() []string {
		found, _ := filepath.Glob(filepath.Join(host, "var/cache/*dnf*/gossip-*/pubring"))
		return found
	}
	if len(copies()) == 0 {
		t.Fatal("dnf has no copy of the key where the manual expects it")
	}

	step := strings.NewReplacer("sudo ", "", " /var/", " ./var/").Replace(block(t, "reference/repository", "/var/cache/dnf"))
	_, err := shell(host, step)
	check(t, err)
	if left := copies(); len(left) > 0 {
		t.Errorf("the step has left %s", left)
	}
	check(t, runDnf(t, host, url, keyOf(dir), "upgrade --refresh gossip"))
}
