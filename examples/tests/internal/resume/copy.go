package resume

import (
	"errors"
	"maps"
	"os"
	"slices"
)

// Copy is a private copy of a tree, in which one part runs. Other parts, and edits in the checkout,
// do not affect it.
type Copy struct {
	Dir   string
	watch *watch
}

// Copy writes the tree into a temporary folder, and begins to note what is opened there.
func (t *Tree) Copy() (*Copy, error) {
	dir, err := os.MkdirTemp("", "gossip-part-")
	if err != nil {
		return nil, err
	}
	c := &Copy{Dir: dir}
	if err := c.setUp(t); err != nil {
		return nil, errors.Join(err, os.RemoveAll(dir))
	}
	return c, nil
}

func (c *Copy) setUp(t *Tree) error {
	// Some tests run the programs as another user.
	if err := os.Chmod(c.Dir, 0o755); err != nil {
		return err
	}
	if err := t.write(c.Dir); err != nil {
		return err
	}

	// The first time that the go command sees a package, it opens all of its files for an index, also
	// its tests. Later it opens only those that it builds.
	if _, err := output(c.Dir, "go", "list", "-e", "-find", "work"); err != nil {
		return err
	}

	var err error
	c.watch, err = startWatch(c.Dir, slices.Collect(maps.Keys(t.folders())))
	return err
}

// Opened ends the watch, and returns those of the tree's contents that a process has opened.
func (c *Copy) Opened(contents Facts) (Facts, error) {
	names, complete, err := c.watch.stop()
	if err != nil || !complete {
		return contents, err
	}

	opened := Facts{}
	for name := range names {
		// The part may also have opened files of its own.
		if value, found := contents[subject(name)]; found {
			opened[subject(name)] = value
		}
	}
	return opened, nil
}
