package atomicfile

import (
	"errors"
	"os"
)

func (o Options) chown(*os.File) error {
	_, _, err := o.owner(0, 0)
	return err
}

func (o Options) owner(uid, gid int) (int, int, error) {
	if o.User != "" || o.Group != "" {
		return 0, 0, errors.New("there is no user and group to set on windows")
	}
	return uid, gid, nil
}
