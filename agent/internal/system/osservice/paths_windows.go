package osservice

import (
	"fmt"
	"path/filepath"
	"strings"

	"golang.org/x/sys/windows"
	"golang.org/x/sys/windows/registry"
)

// SystemPaths returns the paths on this system. It asks Windows for the folder, because a user can
// change %ProgramFiles%.
func SystemPaths() (Paths, error) {
	dir, err := windows.KnownFolderPath(windows.FOLDERID_ProgramFiles, windows.KF_FLAG_DEFAULT)
	if err != nil {
		return Paths{}, fmt.Errorf("cannot find the Program Files directory: %w", err)
	}
	return WindowsPaths(dir), nil
}

// RegisteredDataDir returns the -data-dir in the command line of the service gossip, or "". Only
// administrators can change that line.
func RegisteredDataDir() string {
	key, err := registry.OpenKey(registry.LOCAL_MACHINE, `SYSTEM\CurrentControlSet\Services\`+Name, registry.QUERY_VALUE)
	if err != nil {
		return ""
	}
	defer func() { _ = key.Close() }()

	line, _, _ := key.GetStringValue("ImagePath") // each error leaves a line without flags
	line, _ = registry.ExpandString(line)
	args, _ := windows.DecomposeCommandLine(line)
	return dataDirFlag(args)
}

// dataDirFlag returns the last value of -data-dir in a command line, or "" unless that is absolute.
func dataDirFlag(args []string) (dir string) {
	for i, arg := range args {
		name, value, hasValue := strings.Cut(arg, "=")
		switch {
		case name != "-data-dir" && name != "--data-dir":
			continue
		case hasValue:
			dir = value
		case i+1 < len(args):
			dir = args[i+1]
		}
	}
	if !filepath.IsAbs(dir) {
		return ""
	}
	return dir
}
