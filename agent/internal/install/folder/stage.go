package folder

import (
	"os"
	"path/filepath"
)

// Stage shows the host after the Change below an empty place: the folder is at place + Dir. All other
// files are links, also those of its parents, so that a path such as ../shared.env works.
func (c *Change) Stage(place string) error {
	owned := map[string]bool{}
	folders := map[string]bool{}
	addParents := func(path string) {
		for dir := filepath.Dir(path); !folders[dir]; dir = filepath.Dir(dir) {
			folders[dir] = true
		}
	}
	addParents(c.folder.path(tempName))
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
	for dir := range folders {
		entries, _ := os.ReadDir(dir) // it may be new; the reader reports a file that it misses
		for _, e := range entries {
			if path := filepath.Join(dir, e.Name()); !owned[path] && !folders[path] {
				if err := link(path, place+path); err != nil && !missing(err) { // a file may replace its folder
					return err
				}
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
