//go:build unix

package atomicfile

import (
	"os"
	"os/user"
	"strconv"
	"syscall"
)

// chown sets the owner and group that the options have.
func (o Options) chown(f *os.File) error {
	info, err := f.Stat()
	if err != nil {
		return err
	}
	have, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return nil
	}
	uid, gid, err := o.owner(int(have.Uid), int(have.Gid))
	if err != nil {
		return err
	}
	if uid == int(have.Uid) && gid == int(have.Gid) {
		return nil
	}
	return f.Chown(uid, gid)
}

// owner returns the owner and group in the options, or else the given ones.
func (o Options) owner(uid, gid int) (int, int, error) {
	var err error
	if o.User != "" {
		if uid, err = numericID(o.User, lookupUID); err != nil {
			return 0, 0, err
		}
	}
	if o.Group != "" {
		if gid, err = numericID(o.Group, lookupGID); err != nil {
			return 0, 0, err
		}
	}
	return uid, gid, nil
}

func lookupUID(name string) (string, error) {
	u, err := user.Lookup(name)
	if err != nil {
		return "", err
	}
	return u.Uid, nil
}

func lookupGID(name string) (string, error) {
	g, err := user.LookupGroup(name)
	if err != nil {
		return "", err
	}
	return g.Gid, nil
}

// numericID returns the number of a user or group, given by name or number.
func numericID(text string, lookup func(string) (string, error)) (int, error) {
	if n, err := strconv.ParseUint(text, 10, 31); err == nil {
		return int(n), nil
	}
	number, err := lookup(text)
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(number)
}
