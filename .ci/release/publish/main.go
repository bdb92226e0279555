// Command publish adds a built release to a folder that any web server can serve: signed
// repositories for apt and dnf, a mirror of the Terraform provider, the manual, and the release's own
// files.
// docs/reference/repository.md describes the folder.
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

type options struct {
	from, to    string
	site        string // optional
	key, oldKey string
	changed     func(name string) // called after each change that clients can see
}

func main() {
	o := options{changed: func(name string) { fmt.Println("publish: wrote", name) }}
	flag.StringVar(&o.from, "from", "", "`DIRECTORY` with the files of \"make release\"")
	flag.StringVar(&o.to, "to", "", "`DIRECTORY` to add them to")
	flag.StringVar(&o.site, "site", "", "`DIRECTORY` with the pages of \"make site\", to publish them, too")
	flag.StringVar(&o.key, "key", "", "fingerprint or address of the `KEY` in GnuPG that signs")
	flag.StringVar(&o.oldKey, "old-key", "", "`KEY` whose signatures are accepted, and replaced")
	flag.Parse()

	if err := publish(o); err != nil {
		fmt.Fprintln(os.Stderr, "publish:", err)
		os.Exit(1)
	}
	fmt.Println("publish:", o.to, "is complete")
}

// publish makes all checks before its first change. It writes each file before the index that
// names it, so the folder works after each change, and a repeat does only what is missing.
func publish(o options) error {
	if err := o.validate(); err != nil {
		return err
	}
	s, err := newSigner(o.key, o.oldKey)
	if err != nil {
		return err
	}
	built, err := readRelease(o.from)
	if err != nil {
		return err
	}
	if wasPublished(built, o.to) {
		if err := checkSignature(s, built.dir); err != nil {
			return err
		}
	}

	f, err := openFolder(o.to, o.changed)
	if err != nil {
		return err
	}
	return errors.Join(update(f, s, built, o.site), f.close())
}

func update(f *folder, s signer, built release, site string) error {
	releases, err := otherReleases(f, s, built.version)
	if err != nil {
		return err
	}
	added, err := addRelease(f, built)
	if err != nil {
		return err
	}
	releases = append(releases, added)

	publicKey, err := s.publicKey()
	if err != nil {
		return err
	}
	if err := f.put("gossip.asc", publicKey); err != nil {
		return err
	}
	for _, r := range releases {
		if err := signChecksums(f, s, r); err != nil {
			return err
		}
	}

	if err := writeMirror(f, releases); err != nil {
		return fmt.Errorf("mirror of the provider: %w", err)
	}
	if err := writeApt(f, s, releases); err != nil {
		return fmt.Errorf("repository for apt: %w", err)
	}
	if err := writeDnf(f, s, releases); err != nil {
		return fmt.Errorf("repository for dnf: %w", err)
	}
	if site == "" {
		return nil
	}
	return writeSite(f, site)
}

func (o options) validate() error {
	if o.key == "" || o.from == "" || o.to == "" {
		return errors.New("usage: make publish KEY=KEY [FOLDER=DIRECTORY] [FROM=DIRECTORY] [SITE=DIRECTORY] [OLD_KEY=KEY]")
	}

	if isInside(o.to, o.from) {
		return fmt.Errorf("%s is in %s, which the next build deletes; choose another FOLDER", o.to, o.from)
	}

	if o.site != "" {
		if _, err := os.Stat(filepath.Join(o.site, "index.html")); err != nil {
			return fmt.Errorf("%s is not a result of 'make site': %w", o.site, err)
		}
	}
	return needPrograms()
}

func needPrograms() error {
	for _, program := range []string{"gpg", "apt-ftparchive", "createrepo_c"} {
		if _, err := exec.LookPath(program); err != nil {
			return fmt.Errorf("%s is missing; on Debian or Ubuntu, run: sudo apt install gpg gpg-agent apt-utils createrepo-c", program)
		}
	}
	return nil
}

// output runs a program in a directory, and returns what it prints, even if it fails.
func output(dir, program string, args ...string) ([]byte, error) {
	var messages strings.Builder
	cmd := exec.Command(program, args...)
	cmd.Dir = dir
	cmd.Stdin = os.Stdin // by it, GnuPG finds the terminal for the passphrase
	cmd.Stderr = &messages

	out, err := cmd.Output()
	if err != nil {
		return out, fmt.Errorf("%s: %w\n%s", program, err, strings.TrimSpace(messages.String()))
	}
	return out, nil
}
