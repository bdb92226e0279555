package setup

import (
	"context"
	"crypto/sha1" //nolint:gosec // Windows derives the SID of a service with it
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"unicode/utf16"
	"unsafe"

	"golang.org/x/sys/windows"

	"github.com/gossip/gossip/agent/internal/system/life"
	"github.com/gossip/gossip/agent/internal/system/osservice"
)

// Access masks, as icacls shows them.
const (
	fullControl = "FA"       // F
	readAndRun  = "0x1200a9" // RX
	modify      = "0x1301bf" // M, which does not include changing the rights
)

// folderRights is a folder with its security descriptor in SDDL.
type folderRights struct{ path, sddl string }

// folders returns the folders of the service, the parent first.
func (m scm) folders() []folderRights {
	// allow returns an entry that files (OI) and folders (CI) inherit.
	allow := func(account, mask string) string { return "(A;OICI;" + mask + ";;;" + account + ")" }
	const system, administrators, users = "SY", "BA", "BU"
	agent := serviceSID(osservice.Name)

	// Administrators own each folder (O:). It inherits nothing (D:P), because all users may read
	// Program Files.
	closed := "O:" + administrators + "D:P" + allow(system, fullControl) + allow(administrators, fullControl)
	return []folderRights{
		{filepath.Dir(m.places.Program), closed + allow(agent, readAndRun) + allow(users, readAndRun)},
		{m.places.ConfigDir, closed + allow(agent, readAndRun)}, // the invitation has the key
		{m.places.DataDir, closed + allow(agent, modify)},
	}
}

// serviceSID returns the SID of the account NT SERVICE\name, as "sc showsid" does. A lookup would
// fail, because the folders must be closed before the service exists.
func serviceSID(name string) string {
	var text []byte
	for _, unit := range utf16.Encode([]rune(strings.ToUpper(name))) {
		text = binary.LittleEndian.AppendUint16(text, unit)
	}
	hash := sha1.Sum(text) //nolint:gosec // see the import

	sid := []byte("S-1-5-80")
	for i := 0; i < len(hash); i += 4 {
		sid = fmt.Appendf(sid, "-%d", binary.LittleEndian.Uint32(hash[i:]))
	}
	return string(sid)
}

func (m scm) makeDirs(log *undoLog) error {
	for _, f := range m.folders() {
		if err := f.make(log); err != nil {
			return fmt.Errorf("cannot set up the directory %s: %w", f.path, err)
		}
	}
	return m.resetContents(log)
}

// resetContents gives all that is already in the folders only the rights of its folder. A file that
// was moved here still has its own rights, and an owner who can change them.
func (m scm) resetContents(log *undoLog) error {
	onlyInherited, err := windows.SecurityDescriptorFromString("O:BAD:")
	if err != nil {
		return err
	}

	folders := m.folders()
	return filepath.WalkDir(folders[0].path, func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.Type()&(fs.ModeSymlink|fs.ModeIrregular) != 0: // a junction is irregular
			return fmt.Errorf("%s is a link, whose target may be open to users; replace it with a copy", path)
		case slices.ContainsFunc(folders, func(f folderRights) bool { return samePath(f.path, path) }):
			return nil
		}
		if err := changeRights(path, onlyInherited, log); err != nil {
			return fmt.Errorf("cannot set the rights of %s: %w; replace it with a copy", path, err)
		}
		return nil
	})
}

// make creates the folder with its rights in one step, so that no user can open it in between. An
// existing folder gets the rights, and Windows passes them on to its files.
func (f folderRights) make(log *undoLog) error {
	rights, err := windows.SecurityDescriptorFromString(f.sddl)
	if err != nil {
		return err
	}
	attributes := windows.SecurityAttributes{SecurityDescriptor: rights}
	attributes.Length = uint32(unsafe.Sizeof(attributes))

	err = windows.CreateDirectory(windows.StringToUTF16Ptr(f.path), &attributes)
	if errors.Is(err, windows.ERROR_ALREADY_EXISTS) {
		return changeRights(f.path, rights, log)
	}
	if err == nil {
		*log = append(*log, func() error { return os.Remove(f.path) })
	}
	return err
}

func (m scm) putProgram(data []byte, log *undoLog) error {
	path := m.places.Program
	if hasContent(path, data) {
		return nil // this may be the running program, which Windows cannot replace
	}

	if err := log.change(file{path: path, data: data}, owner{}, ""); err != nil {
		return err
	}
	*log = append(*log, func() error { return awaitUnused(path) })
	return nil
}

// awaitUnused waits until a program can be removed. A service reports its stop before its process
// has ended.
func awaitUnused(program string) error {
	ctx, cancel := context.WithTimeout(context.Background(), osservice.StopTimeout)
	defer cancel()

	for {
		f, err := os.OpenFile(program, os.O_WRONLY, 0)
		if err == nil {
			return f.Close()
		}
		if !errors.Is(err, windows.ERROR_SHARING_VIOLATION) || life.Sleep(ctx, AskPause) != nil {
			return err
		}
	}
}

const ownerAndDACL windows.SECURITY_INFORMATION = windows.OWNER_SECURITY_INFORMATION | windows.DACL_SECURITY_INFORMATION

// changeRights replaces the owner and the access list of a path. An undo restores only the list,
// because giving a file to another account needs a further privilege.
func changeRights(path string, rights *windows.SECURITY_DESCRIPTOR, log *undoLog) error {
	old, err := windows.GetNamedSecurityInfo(path, windows.SE_FILE_OBJECT, ownerAndDACL)
	if err != nil {
		return err
	}
	if err := setRights(path, rights, ownerAndDACL); err != nil {
		return err
	}
	*log = append(*log, func() error { return setRights(path, old, windows.DACL_SECURITY_INFORMATION) })
	return nil
}

// setRights applies some parts of a security descriptor.
func setRights(path string, rights *windows.SECURITY_DESCRIPTOR, parts windows.SECURITY_INFORMATION) error {
	ownerSID, _, ownerErr := rights.Owner()
	list, _, listErr := rights.DACL()
	flags, _, flagsErr := rights.Control()
	if err := errors.Join(ownerErr, listErr, flagsErr); err != nil {
		return err
	}

	if flags&windows.SE_DACL_PROTECTED != 0 {
		parts |= windows.PROTECTED_DACL_SECURITY_INFORMATION
	} else {
		parts |= windows.UNPROTECTED_DACL_SECURITY_INFORMATION
	}
	return windows.SetNamedSecurityInfo(path, windows.SE_FILE_OBJECT, parts, ownerSID, nil, list, nil)
}
