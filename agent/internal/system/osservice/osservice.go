// Package osservice describes the service that 'gossip init -service' and 'gossip join -service'
// install on Windows and macOS. The set-up, the agent and the commands must agree on these facts.
// Under systemd, the units of the package have them instead.
package osservice

import (
	"path/filepath"
	"time"
)

// Name is the name of the Windows service, its source in the event log, and the label of the
// launchd job.
const Name = "gossip"

// Argument follows the flags of 'gossip agent', and makes the agent run as this service. Unlike an
// environment variable, it does not reach an agent that a handler starts. Installed services have
// it, so it cannot become a flag or a setting.
const Argument = "as-service"

// The times that the service manager must grant before it kills the agent.
const (
	// StopTimeout covers the wait for handlers, a leave and the stop. It is launchd's ExitTimeOut.
	StopTimeout = 45 * time.Second
	// ShutdownTimeout also covers the drain before these. It is the pre-shutdown timeout of Windows.
	ShutdownTimeout = 30*time.Second + StopTimeout
)

// Paths are the places of the service. The zero value means that this system has no such service.
type Paths struct {
	Program   string
	ConfigDir string
	// DataDir must be closed to all but administrators and the service, also for new files in it.
	DataDir string
}

// Args returns the arguments with which the service manager must start Program.
func (p Paths) Args() []string { return []string{"agent", "-config-dir=" + p.ConfigDir, Argument} }

// MacOSPaths returns the paths on macOS, which are those of packaging/gossip.plist.
func MacOSPaths() Paths {
	return Paths{Program: "/usr/local/bin/gossip", ConfigDir: "/etc/gossip/agent.d", DataDir: "/var/db/gossip"}
}

// WindowsPaths returns the paths below the folder Program Files. None is below ProgramData, because
// any user can create a folder there before the set-up does.
func WindowsPaths(programFiles string) Paths {
	root := filepath.Join(programFiles, Name)
	return Paths{
		Program:   filepath.Join(root, "gossip.exe"),
		ConfigDir: filepath.Join(root, "agent.d"),
		DataDir:   filepath.Join(root, "data"),
	}
}
