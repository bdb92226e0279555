//go:build linux && (amd64 || arm64)

package crash

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// disk records the images of a folder.
type disk struct {
	root      string
	nodes     []*node // all files and folders that have existed
	confirmed int
	steps     int
	images    []*image
	known     map[[sha256.Size]byte]*image
}

// node is a file or folder, with what was synced of it.
type node struct {
	file    *os.File // keeps the system from using its number for another file
	info    fs.FileInfo
	content []byte
	names   map[string]*node
}

type image struct {
	name      string
	files     files
	confirmed int
	power     bool
}

// files has contents by path. The path of a folder ends with a slash.
type files map[string][]byte

func newDisk(root string) *disk { return &disk{root: root, known: map[[sha256.Size]byte]*image{}} }

func (d *disk) close() {
	for _, n := range d.nodes {
		_ = n.file.Close()
	}
}

func (d *disk) node(path string) (*node, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if i := slices.IndexFunc(d.nodes, func(n *node) bool { return os.SameFile(n.info, info) }); i >= 0 {
		return d.nodes[i], nil
	}
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	d.nodes = append(d.nodes, &node{file: file, info: info})
	return d.nodes[len(d.nodes)-1], nil
}

// list returns the present files and folders in a folder.
func (d *disk) list(dir string) (map[string]*node, error) {
	entries, err := os.ReadDir(dir)
	names := map[string]*node{}
	for _, e := range entries {
		if err == nil && (e.IsDir() || e.Type().IsRegular()) {
			names[e.Name()], err = d.node(filepath.Join(dir, e.Name()))
		}
	}
	return names, err
}

// sync notes that the content of a file, or the names in a folder, survive a power failure.
func (d *disk) sync(path string) error {
	n, err := d.node(path)
	switch {
	case err != nil:
	case n.info.IsDir():
		n.names, err = d.list(path)
	default:
		n.content, err = os.ReadFile(path)
	}
	return err
}

// crash records the images of this moment. Of equal ones, it keeps the one with most confirmations.
func (d *disk) crash(before string) error {
	root, err := d.node(d.root)
	if err != nil {
		return err
	}
	d.steps++
	for _, l := range []loss{{name: "kill"}, {"loss of content", true, false}, {"loss of content and names", true, true}} {
		im := &image{fmt.Sprintf("%s before step %d (%s)", l.name, d.steps, before), files{}, d.confirmed, l.content}
		if err := d.collect(im.files, root, "", l); err != nil {
			return err
		}
		if sum := im.sum(); d.known[sum] == nil {
			d.known[sum], d.images = im, append(d.images, im)
		} else if d.known[sum].confirmed < im.confirmed {
			*d.known[sum] = *im
		}
	}
	return nil
}

// loss is what a crash loses unless it was synced.
type loss struct {
	name           string
	content, names bool
}

func (d *disk) collect(into files, dir *node, prefix string, l loss) (err error) {
	names := dir.names
	if !l.names {
		names, err = d.list(filepath.Join(d.root, prefix))
	}
	for name, n := range names {
		switch path := prefix + name; {
		case err != nil:
		case n.info.IsDir():
			into[path+"/"] = nil
			err = d.collect(into, n, path+"/", l)
		case l.content:
			into[path] = n.content
		default:
			into[path], err = os.ReadFile(filepath.Join(d.root, path))
		}
	}
	return err
}

func (im *image) sum() [sha256.Size]byte {
	h := sha256.New()
	fmt.Fprintln(h, im.power, im.files)
	for _, path := range slices.Sorted(maps.Keys(im.files)) {
		h.Write(im.files[path])
	}
	return [sha256.Size]byte(h.Sum(nil))
}

func (f files) String() string {
	var list []string
	for _, path := range slices.Sorted(maps.Keys(f)) {
		list = append(list, fmt.Sprintf("%s (%d bytes)", path, len(f[path])))
	}
	return strings.Join(list, ", ")
}

func (f files) write(dir string) error {
	err := os.Mkdir(dir, 0o700)
	for _, path := range slices.Sorted(maps.Keys(f)) {
		if strings.HasSuffix(path, "/") {
			err = errors.Join(err, os.Mkdir(filepath.Join(dir, path), 0o700))
		} else {
			err = errors.Join(err, os.WriteFile(filepath.Join(dir, path), f[path], 0o600))
		}
	}
	return err
}
