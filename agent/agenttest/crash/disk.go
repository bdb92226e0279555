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

// disk tracks what a program has synced below a folder. From that it computes images: the files
// that a crash at some moment would leave.
type disk struct {
	root      string
	nodes     []*node // all files and folders that have existed
	confirmed int     // how many changes the program has reported as saved
	steps     int     // how many crash points were recorded
	images    []*image
	known     map[[sha256.Size]byte]*image // the images by their checksum
}

// node is a file or folder, with what was synced of it.
type node struct {
	file    *os.File // keeps the system from using its inode number for another file
	info    fs.FileInfo
	content []byte           // of a file, at its last sync
	names   map[string]*node // the entries of a folder, at its last sync
}

// image is the content of the folder after one crash.
type image struct {
	name         string
	files        files
	confirmed    int
	powerFailure bool
}

// files has contents by path. The path of a folder ends with a slash.
type files map[string][]byte

func newDisk(root string) *disk { return &disk{root: root, known: map[[sha256.Size]byte]*image{}} }

func (d *disk) close() {
	for _, n := range d.nodes {
		_ = n.file.Close()
	}
}

// node returns the node of the file or folder at path. A renamed file keeps its node.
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
	n := &node{file: file, info: info}
	d.nodes = append(d.nodes, n)
	return n, nil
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
	if err != nil {
		return err
	}

	if n.info.IsDir() {
		n.names, err = d.list(path)
	} else {
		n.content, err = os.ReadFile(path)
	}
	return err
}

// recordCrash records what a crash at this moment would leave in the folder: one image (a set of
// files) for a kill, and two for a power failure, which loses what was not synced. before names the
// system call that the program is about to make.
func (d *disk) recordCrash(before string) error {
	root, err := d.node(d.root)
	if err != nil {
		return err
	}

	d.steps++
	losses := []loss{
		{name: "kill"},
		{name: "loss of content", losesContent: true},
		{name: "loss of content and names", losesContent: true, losesNames: true},
	}
	for _, l := range losses {
		im := &image{
			name:         fmt.Sprintf("%s before step %d (%s)", l.name, d.steps, before),
			files:        files{},
			confirmed:    d.confirmed,
			powerFailure: l.losesContent,
		}
		if err := d.collect(im.files, root, "", l); err != nil {
			return err
		}

		// Keep equal images only once, with the highest number of changes that the program has
		// confirmed as saved.
		sum := im.sum()
		if earlier := d.known[sum]; earlier == nil {
			d.known[sum] = im
			d.images = append(d.images, im)
		} else if earlier.confirmed < im.confirmed {
			*earlier = *im
		}
	}
	return nil
}

// loss is what a crash loses unless it was synced.
type loss struct {
	name                     string
	losesContent, losesNames bool
}

// collect adds the files and subfolders of dir that survive a crash to the map into. prefix is the
// path of dir below the root. If the crash l loses the unsynced names in folders, or the unsynced
// content of files, collect uses their state at the last sync. It reads the rest from the real disk.
func (d *disk) collect(into files, dir *node, prefix string, l loss) (err error) {
	names := dir.names
	if !l.losesNames {
		names, err = d.list(filepath.Join(d.root, prefix))
		if err != nil {
			return err
		}
	}

	for name, n := range names {
		path := prefix + name
		switch {
		case n.info.IsDir():
			into[path+"/"] = nil
			err = d.collect(into, n, path+"/", l)
		case l.losesContent:
			into[path] = n.content
		default:
			into[path], err = os.ReadFile(filepath.Join(d.root, path))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// sum returns a checksum of the paths, the contents, and whether the power has failed.
func (im *image) sum() [sha256.Size]byte {
	h := sha256.New()
	fmt.Fprintln(h, im.powerFailure, im.files)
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

// write creates the folder dir with the files in it.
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
