package folder

import (
	"path/filepath"
	"slices"
	"strings"
)

// Removed returns the files that the Change deletes.
func (c *Change) Removed() []string {
	return slices.DeleteFunc(slices.Clone(c.Differing), func(name string) bool { return c.next.target(name) != nil })
}

// Keep takes a file out of Removed. It stays as it is, and releases still own it.
func (c *Change) Keep(name string) error {
	now, err := readFile(c.folder.path(name))
	if now != nil {
		c.next.Wanted[name] = now
		c.Differing = slices.DeleteFunc(c.Differing, func(other string) bool { return other == name })
	}
	return err
}

// Before returns the present content of each of the Names that exists.
func (c *Change) Before() map[string][]byte {
	contents := map[string][]byte{}
	for _, name := range c.Names() {
		if now, _ := readFile(c.folder.path(name)); now != nil { // a folder or a link has no content
			contents[name] = now.Data
		}
	}
	return contents
}

// After returns the content of each of the Names that exists after the Change.
func (c *Change) After() map[string][]byte {
	contents := map[string][]byte{}
	for _, name := range c.Names() {
		if target := c.next.target(name); target != nil {
			contents[name] = target.Data
		}
	}
	return contents
}

// Empties reports whether the Change removes a folder, because it has only files of Removed.
func (c *Change) Empties(dir string) bool {
	return !c.next.wantsFileIn(dir) && slices.Contains(c.next.Created, dir) && c.hasNoHostFile(dir)
}

// wantsFileIn reports whether the release has a file below a folder.
func (e entry) wantsFileIn(dir string) bool {
	for name := range e.Wanted {
		if strings.HasPrefix(name, dir+string(filepath.Separator)) {
			return true
		}
	}
	return false
}
