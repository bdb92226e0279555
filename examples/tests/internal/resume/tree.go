package resume

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// gitFile leads git from a copy to the repository. A part that opens it can see the commit and each
// file, without opening them in the copy.
const gitFile = ".git"

// Tree is the content of a checkout at one time, with the programs under test in bin.
type Tree struct {
	files map[string]file // by path, with slashes
	head  string          // the commit
}

type file struct {
	content string
	mode    fs.FileMode
	time    time.Time
}

// ReadTree reads the files of a checkout that git does not ignore.
func ReadTree(root string) (*Tree, error) {
	list, err := output(root, "git", "ls-files", "-z", "--cached", "--others", "--exclude-standard")
	if err != nil {
		return nil, err
	}
	answer, err := output(root, "git", "rev-parse", "HEAD", "--absolute-git-dir")
	if err != nil {
		return nil, err
	}
	head, gitDir, _ := strings.Cut(answer, "\n")
	t := &Tree{head: head, files: map[string]file{gitFile: {"gitdir: " + gitDir + "\n", 0o644, time.Now()}}}

	for name := range strings.SplitSeq(strings.TrimSuffix(list, "\x00"), "\x00") {
		// git lists a deleted file until that is staged.
		if err := t.add(name, filepath.Join(root, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
	}
	return t, nil
}

// AddPrograms makes the files of a folder those of bin.
func (t *Tree) AddPrograms(programs string) error {
	return fs.WalkDir(os.DirFS(programs), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		return t.add("bin/"+name, filepath.Join(programs, name))
	})
}

func (t *Tree) add(name, source string) error {
	info, err := os.Stat(source)
	if err != nil {
		return err
	}
	content, err := os.ReadFile(source)
	t.files[name] = file{string(content), info.Mode().Perm(), info.ModTime()}
	return err
}

// folders returns the names in each folder.
func (t *Tree) folders() map[string][]string {
	folders := map[string][]string{}
	for _, name := range slices.Sorted(maps.Keys(t.files)) {
		for name != "." {
			parent := path.Dir(name)
			known := folders[parent] != nil
			folders[parent] = append(folders[parent], path.Base(name))
			if known {
				break
			}
			name = parent
		}
	}
	return folders
}

// subject names the fact on which a part depends if it opens a file or folder.
func subject(name string) string {
	if name == gitFile {
		return "the commit or a file (the part uses git)"
	}
	return name
}

// Contents returns the facts for all that a part can open: the content of each file, and the names in
// each folder.
func (t *Tree) Contents() Facts {
	facts := Facts{}
	all := []string{t.head}
	for _, name := range slices.Sorted(maps.Keys(t.files)) {
		f := t.files[name]
		facts[name] = checksum(fmt.Sprint(f.mode&0o100), f.content)
		all = append(all, name, facts[name])
	}
	delete(facts, gitFile)
	facts[subject(gitFile)] = checksum(all...)

	for folder, names := range t.folders() {
		facts[folder+"/"] = checksum(names...)
	}
	return facts
}

// Names returns the fact that each file exists. Each part depends on that, because the kernel does
// not report a test for a file, as in a check of links.
func (t *Tree) Names() Facts {
	facts := Facts{}
	for name := range t.files {
		facts["the name "+name] = "exists"
	}
	return facts
}

// write creates the files in an empty folder.
func (t *Tree) write(dir string) error {
	for name, f := range t.files {
		target := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(target), 0o755); err != nil {
			return err
		}
		if err := os.WriteFile(target, []byte(f.content), f.mode); err != nil {
			return err
		}
		// The go command does not index the folder of a file that is younger than two seconds.
		if err := os.Chtimes(target, f.time, f.time); err != nil {
			return err
		}
	}
	return nil
}
