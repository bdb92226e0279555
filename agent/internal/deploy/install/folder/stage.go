package folder

import (
	"os"
	"path/filepath"
)

// Stage builds a preview of the host after the Change, below the empty folder place. The folder of
// the service is then at place + Dir. Files that the Change does not touch are links to the real
// ones, also in the parent folders, so that a path such as ../shared.env works.
func (c *Change) Stage(place string) error {
	owned := map[string]bool{}   // the paths that the Change writes or deletes
	folders := map[string]bool{} // their parents, which must be real folders in the preview
	addParents := func(path string) {
		for dir := filepath.Dir(path); !folders[dir]; dir = filepath.Dir(dir) {
			folders[dir] = true
		}
	}
	// Add Dir itself even if the Change has no files. tempName stands for any name in Dir.
	addParents(c.folder.path(tempName))

	// Write the files as they will be.
	for _, name := range c.Names() {
		path := c.folder.path(name)
		owned[path] = true
		addParents(path)
		if target := c.next.target(name); target != nil {
			if err := os.MkdirAll(place+filepath.Dir(path), 0o700); err != nil {
				return err
			}
			if err := os.WriteFile(place+path, target.Data, 0o600); err != nil {
				return err
			}
		}
	}

	// Link all else in these folders.
	for dir := range folders {
		entries, _ := os.ReadDir(dir) // dir may be new; the reader of the preview reports a missing file
		for _, e := range entries {
			path := filepath.Join(dir, e.Name())
			if owned[path] || folders[path] {
				continue
			}
			// The preview lacks dir if a file of the release replaces that folder.
			if err := link(path, place+path); err != nil && !missing(err) {
				return err
			}
		}
	}
	return nil
}

func link(target, path string) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	return os.Symlink(target, path)
}
