package resume

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"strings"
	"syscall"
)

// marker is the file that ends a watch. Events arrive in order, so its event follows all others.
const marker = ".end-of-part"

// watch notes the files and folders that any process opens or executes, with inotify.
type watch struct {
	dir     string
	events  *os.File
	folders map[int32]string // by the descriptor of their watch

	opened   map[string]bool // the names of folders end with a slash
	complete bool
	done     chan error
}

func startWatch(dir string, folders []string) (*watch, error) {
	fd, err := syscall.InotifyInit1(syscall.IN_CLOEXEC | syscall.IN_NONBLOCK)
	if err != nil {
		return nil, fmt.Errorf("start inotify: %w", err)
	}
	w := &watch{
		dir: dir, events: os.NewFile(uintptr(fd), "inotify"), folders: map[int32]string{},
		opened: map[string]bool{}, done: make(chan error, 1),
	}

	for _, folder := range folders {
		id, err := syscall.InotifyAddWatch(fd, filepath.Join(dir, folder), syscall.IN_OPEN)
		if err != nil {
			return nil, errors.Join(fmt.Errorf("watch %s: %w", folder, err), w.events.Close())
		}
		w.folders[int32(id)] = folder
	}
	go func() { w.done <- w.read() }()
	return w, nil
}

// read notes events until that of the marker, or until the kernel has dropped some.
func (w *watch) read() error {
	buffer := make([]byte, 1<<16)
	for {
		n, err := w.events.Read(buffer)
		if err != nil {
			return err
		}

		for rest := buffer[:n]; len(rest) > 0; {
			var event struct {
				Watch                    int32
				Mask, Cookie, NameLength uint32
			}
			header, err := binary.Decode(rest, binary.NativeEndian, &event)
			if err != nil {
				return err
			}
			name := strings.TrimRight(string(rest[header:][:event.NameLength]), "\x00")
			rest = rest[header+int(event.NameLength):]

			switch {
			case event.Mask&syscall.IN_Q_OVERFLOW != 0:
				return nil
			case name == marker:
				w.complete = true
				return nil
			case event.Mask&syscall.IN_ISDIR != 0:
				w.opened[path.Join(w.folders[event.Watch], name)+"/"] = true
			default:
				w.opened[path.Join(w.folders[event.Watch], name)] = true
			}
		}
	}
}

// stop returns all names that were opened so far, unless complete is false.
func (w *watch) stop() (opened map[string]bool, complete bool, err error) {
	defer w.events.Close()
	if err := os.WriteFile(filepath.Join(w.dir, marker), nil, 0o644); err != nil {
		return nil, false, err
	}
	err = <-w.done
	return w.opened, w.complete, err
}
