package atomicfile

import (
	"errors"
	"io/fs"
	"os"

	"github.com/gossip/gossip/agent/x/safefile"
)

// Append adds data to a file, which it creates if needed. With durable, the whole file survives a
// power failure. After an error or a crash, the file may end with a part of the data.
func Append(path string, data []byte, perm fs.FileMode, durable bool) error {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND, perm)
	if errors.Is(err, fs.ErrNotExist) {
		if file, err = os.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, perm); err == nil {
			if err := safefile.SyncDir(path); err != nil {
				return errors.Join(err, file.Close())
			}
		}
	}
	if err != nil {
		return err
	}

	_, err = file.Write(data)
	if err == nil && durable {
		err = file.Sync()
	}
	return errors.Join(err, file.Close())
}
