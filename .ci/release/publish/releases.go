package main

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"
)

const (
	releasesDir = "releases"
	checksums   = "SHA256SUMS"
)

// release is a directory whose files match their checksums. Files without a checksum are not part
// of it, and get into no index.
type release struct {
	dir     string
	version string
	files   []string
}

// path returns that of a file on this machine.
func (r release) path(file string) string { return filepath.Join(r.dir, file) }

// published returns the name of a file in the folder.
func (r release) published(file string) string { return path.Join(releasesDir, r.version, file) }

// providerFile returns the name of the provider's file that has a suffix.
func (r release) providerFile(suffix string) string {
	return "terraform-provider/terraform-provider-gossip_" + r.version + "_" + suffix
}

// dependencyList is the one file that each release has, for any platforms.
var dependencyList = regexp.MustCompile(`^gossip_(\d+\.\d+\.\d+(?:-[0-9A-Za-z.-]+)?)\.spdx\.json$`)

func readRelease(dir string) (release, error) {
	r := release{dir: dir}
	list, err := os.ReadFile(r.path(checksums))
	if err != nil {
		return r, fmt.Errorf("%s is not a complete result of 'make release': %w", dir, err)
	}

	for line := range strings.Lines(string(list)) {
		want, file, _ := strings.Cut(strings.TrimSpace(line), "  ")
		if !filepath.IsLocal(file) {
			return r, fmt.Errorf("%s has the invalid line %q", r.path(checksums), line)
		}
		data, err := os.ReadFile(r.path(file))
		if err != nil {
			return r, err
		}
		if fmt.Sprintf("%x", sha256.Sum256(data)) != want {
			return r, fmt.Errorf("%s does not match its checksum", r.path(file))
		}

		r.files = append(r.files, file)
		if m := dependencyList.FindStringSubmatch(file); m != nil {
			r.version = m[1]
		}
	}
	if r.version == "" {
		return r, fmt.Errorf("%s names no list of dependencies, so it is not from a release of gossip", r.path(checksums))
	}
	return r, nil
}

// otherReleases returns the releases of the folder, except for one version. The indexes will vouch
// for them, and the folder may be a copy from a web server. So each must have the user's signature.
func otherReleases(f *folder, s signer, except string) ([]release, error) {
	entries, err := os.ReadDir(f.path(releasesDir))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}

	var releases []release
	for _, entry := range entries {
		if entry.Name() == except || entry.Type().IsRegular() {
			continue
		}
		dir := f.path(path.Join(releasesDir, entry.Name()))
		if err := checkSignature(s, dir); err != nil {
			return nil, err
		}

		r, err := readRelease(dir)
		if err != nil {
			return nil, fmt.Errorf("%w; publish that version again", err)
		}
		if r.version != entry.Name() {
			return nil, fmt.Errorf("%s has the files of version %s; delete or rename it", dir, r.version)
		}
		releases = append(releases, r)
	}
	return releases, nil
}

// checkSignature returns an error unless the user has signed the checksums of a release.
func checkSignature(s signer, dir string) error {
	list := filepath.Join(dir, checksums)
	if _, err := os.Stat(list + ".asc"); err != nil {
		return fmt.Errorf("%s has no signature; publish your build of that version again, or delete it", dir)
	}
	if !s.trusts(verify("--verify", list+".asc", list)) {
		return fmt.Errorf("%s has no valid signature of the key %s; to replace another key, add OLD_KEY", list, s.key)
	}
	return nil
}

// wasPublished reports whether a release is in the folder, or is a copy from one. A build has no
// signature.
func wasPublished(r release, folder string) bool {
	_, err := os.Stat(r.path(checksums + ".asc"))
	return err == nil || isInside(r.dir, folder)
}

// isInside reports whether a path is a directory or lies below it, also through symbolic links.
func isInside(path, dir string) bool {
	resolve := func(path string) string {
		if absolute, err := filepath.Abs(path); err == nil {
			path = absolute
		}
		if resolved, err := filepath.EvalSymlinks(path); err == nil {
			return resolved
		}
		// FOLDER need not exist yet, but its parent may be a link.
		if parent, err := filepath.EvalSymlinks(filepath.Dir(path)); err == nil {
			return filepath.Join(parent, filepath.Base(path))
		}
		return path
	}
	relative, err := filepath.Rel(resolve(dir), resolve(path))
	return err == nil && filepath.IsLocal(relative)
}

// addRelease copies a release into the folder. The checksums come first, and reserve the version
// for these files.
func addRelease(f *folder, built release) (release, error) {
	added := built
	added.dir = f.path(built.published(""))

	list, err := os.ReadFile(built.path(checksums))
	if err != nil {
		return added, err
	}
	present, err := os.ReadFile(added.path(checksums))
	switch {
	case errors.Is(err, fs.ErrNotExist): // a new version
	case err != nil:
		return added, err
	case !bytes.Equal(present, list):
		return added, fmt.Errorf("%s already has other files, which lock files and rollbacks may need; build with another VERSION", added.dir)
	}

	for _, file := range append([]string{checksums}, built.files...) {
		if err := f.putFile(built.published(file), built.path(file)); err != nil {
			return added, err
		}
	}
	return added, nil
}

// signChecksums adds the signatures of a release, or replaces those that are not current.
func signChecksums(f *folder, s signer, r release) error {
	for _, list := range []struct {
		file, suffix string
		format       signatureFormat
	}{
		{r.providerFile(checksums), ".sig", binary}, // as the registries of providers require
		{checksums, ".asc", armored},
	} {
		signed := r.path(list.file)
		if s.current(verify("--verify", signed+list.suffix, signed)) {
			continue
		}
		sig, err := s.sign(list.format, signed)
		if err != nil {
			return err
		}
		if err := f.put(r.published(list.file+list.suffix), sig); err != nil {
			return err
		}
	}
	return nil
}
