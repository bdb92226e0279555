package config

import (
	"os"
	"path/filepath"
	"runtime"
	"strings"
)

// DefaultDataDir returns the default data directory of the gossip command: the directory that
// systemd provides (StateDirectory=), or else one of the system for root, and one of the user for
// other users. It returns "" if the user has no home directory.
func DefaultDataDir() string { return defaultDataDir(runtime.GOOS, os.Geteuid() == 0, os.Getenv) }

// defaultDataDir implements DefaultDataDir for an operating system, a user and an environment.
func defaultDataDir(system string, root bool, getenv func(string) string) string {
	const name = "gossip"

	// systemd lists several directories with colons between them.
	if dir, _, _ := strings.Cut(getenv("STATE_DIRECTORY"), ":"); dir != "" && system != "windows" {
		return dir
	}

	// under returns a path below the directory in a variable, or "" if that is unset or relative.
	under := func(variable string, path ...string) string {
		base := getenv(variable)
		if !filepath.IsAbs(base) {
			return ""
		}
		return filepath.Join(append([]string{base}, path...)...)
	}

	switch {
	case system == "windows":
		return under("LocalAppData", name)
	case system == "darwin" && root:
		return "/var/db/" + name
	case system == "darwin":
		return under("HOME", "Library", "Application Support", name)
	case root:
		return "/var/lib/" + name
	}
	if dir := under("XDG_STATE_HOME", name); dir != "" {
		return dir
	}
	return under("HOME", ".local", "state", name)
}

// NodeDir returns the directory of this agent in DataDir. Each agent of a host has its own.
// NodeName and DataDir must be set.
func (c Config) NodeDir() string { return filepath.Join(c.DataDir, dirName(c.NodeName)) }

// NamedAfterHost reports whether Complete has chosen the node name.
func NamedAfterHost(c Config) bool { return c.hostName != "" && c.hostName == c.NodeName }

// dirName converts a node name to a directory name that is valid on every platform. It replaces
// bytes other than letters, digits, '-', '_' and inner dots by %XX.
func dirName(node string) string {
	const hex = "0123456789ABCDEF"
	var b strings.Builder
	for i := range len(node) {
		c := node[i]
		inner := i > 0 && i < len(node)-1
		switch {
		case 'a' <= c && c <= 'z', 'A' <= c && c <= 'Z', '0' <= c && c <= '9', c == '-', c == '_', c == '.' && inner:
			b.WriteByte(c)
		default:
			b.WriteString("%" + string(hex[c>>4]) + string(hex[c&15]))
		}
	}
	return b.String()
}
