package main

import (
	"archive/tar"
	"archive/zip"
	"compress/gzip"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// entry is a file of an archive.
type entry struct {
	name, source string
	mode         fs.FileMode
}

// archive writes the programs of a platform with their texts: a zip file for Windows, else a tar file.
func (r *release) archive(p platform) error {
	dir := fmt.Sprintf("gossip_%s_%s", r.version, p)
	entries := []entry{
		{p.file("gossip"), r.program(p, "gossip"), 0o755},
		{p.file("gossip-lbsync"), r.program(p, "gossip-lbsync"), 0o755},
		{thirdParty, r.text(thirdParty), 0o644},
		{"gossip.1", r.text("gossip.1"), 0o644},
		{"gossip-lbsync.1", r.text("gossip-lbsync.1"), 0o644},
	}
	entries = append(entries, r.manual...)
	if p.system == "darwin" {
		entries = append(entries, entry{"gossip.plist", filepath.Join(root, "agent/packaging/gossip.plist"), 0o644})
	}

	// All files unpack into one directory.
	for i := range entries {
		entries[i].name = dir + "/" + entries[i].name
	}

	write := r.tar
	suffix := ".tar.gz"
	if p.system == "windows" {
		write = r.zip
		suffix = ".zip"
	}
	return create(filepath.Join(r.out, dir+suffix), func(w io.Writer) error { return write(w, entries) })
}

// providerDir is the directory of the provider in the output.
func (r *release) providerDir() string { return filepath.Join(r.out, "terraform-provider") }

// provider writes the Terraform provider of a platform, with the names that a Terraform registry requires.
func (r *release) provider(p platform) error {
	name := fmt.Sprintf("terraform-provider-gossip_%s_%s.zip", r.version, strings.Replace(p.String(), "armv7", "arm", 1))
	entries := []entry{
		{"LICENSE", filepath.Join(root, "LICENSE"), 0o644},
		{thirdParty, r.text(thirdParty), 0o644},
		{p.file("terraform-provider-gossip_v" + r.version), r.program(p, "terraform-provider-gossip"), 0o755},
	}
	return create(filepath.Join(r.providerDir(), name), func(w io.Writer) error { return r.zip(w, entries) })
}

// providerManifest writes what a Terraform registry requires beside the archives of the provider.
func (r *release) providerManifest() error {
	prefix := "terraform-provider-gossip_" + r.version
	manifest, err := os.ReadFile(filepath.Join(root, "terraform-provider", "terraform-registry-manifest.json"))
	if err != nil {
		return err
	}

	err = create(filepath.Join(r.providerDir(), prefix+"_manifest.json"), func(w io.Writer) error {
		_, err := w.Write(manifest)
		return err
	})
	if err != nil {
		return err
	}

	return writeSums(r.providerDir(), prefix+"_SHA256SUMS")
}

// tar writes the entries as a compressed tar file. Each file gets the time of the commit.
func (r *release) tar(w io.Writer, entries []entry) error {
	packed := gzip.NewWriter(w)
	archive := tar.NewWriter(packed)
	for _, e := range entries {
		data, err := os.ReadFile(e.source)
		if err != nil {
			return err
		}

		header := &tar.Header{
			Name:    e.name,
			Mode:    int64(e.mode),
			Size:    int64(len(data)),
			ModTime: r.time,
			Format:  tar.FormatUSTAR,
		}
		if err := archive.WriteHeader(header); err != nil {
			return err
		}
		if _, err := archive.Write(data); err != nil {
			return err
		}
	}
	return errors.Join(archive.Close(), packed.Close())
}

// zip writes the entries as a zip file. Each file gets the time of the commit.
func (r *release) zip(w io.Writer, entries []entry) error {
	archive := zip.NewWriter(w)
	for _, e := range entries {
		data, err := os.ReadFile(e.source)
		if err != nil {
			return err
		}

		header := &zip.FileHeader{Name: e.name, Method: zip.Deflate, Modified: r.time}
		header.SetMode(e.mode)
		file, err := archive.CreateHeader(header)
		if err != nil {
			return err
		}
		if _, err := file.Write(data); err != nil {
			return err
		}
	}
	return archive.Close()
}

// writeSums writes the checksums of all files in a directory, in the format of sha256sum.
func writeSums(dir, name string) error {
	var sums strings.Builder
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		data, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		relative, err := filepath.Rel(dir, path)
		fmt.Fprintf(&sums, "%x  %s\n", sha256.Sum256(data), filepath.ToSlash(relative))
		return err
	})
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, name), []byte(sums.String()), 0o644)
}

// create writes a new file, and its directory if it is missing.
func create(path string, write func(io.Writer) error) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	if err := errors.Join(write(f), f.Close()); err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return nil
}
