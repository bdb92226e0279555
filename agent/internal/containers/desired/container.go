// Package desired decides which instances the containers of a host have, and in which state. It is pure.
package desired

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Container is Docker's description of a container, and what the watcher has found out about it.
// It has no values of variables, which may be secrets.
type Container struct {
	ID    string
	Name  string // with a leading slash
	Image string // its ID
	// ImageManifestDescriptor identifies the content of the image. Only containerd's image store has it.
	ImageManifestDescriptor Descriptor

	State struct {
		Status                string // "" until the container has been inspected
		Pid, ExitCode         int
		StartedAt, FinishedAt time.Time
		Health                struct{ Status string }
	}
	Config struct {
		Image        string            // its name
		Labels       map[string]string // with those of the image
		Env          []Variable
		ExposedPorts map[string]struct{}
		StopSignal   string
	}
	HostConfig struct {
		NetworkMode     string
		PortBindings    map[string][]Binding
		PublishAllPorts bool
	}
	NetworkSettings struct {
		Ports    map[string][]Binding // by a key such as "8080/tcp"
		Networks map[string]Network   // by name
	}

	// Process is the identity of its main process. It is "" if that has ended, even while Docker still
	// reports the container as running.
	Process     string            `json:"-"`
	ImageLabels map[string]string `json:"-"`
	// ImageGone means that the image was deleted, so ImageLabels are not known.
	ImageGone bool `json:"-"`
	// Signals has when Docker last sent each signal to the container, by its number.
	Signals map[int]time.Time `json:"-"`
	// StoppedAt is when Docker last reported the end of a stop. That explains an exit whose signal is not known.
	StoppedAt time.Time `json:"-"`
	// Offer is the result of Read.
	Offer Offer `json:"-"`
}

// Variable is the name of an environment variable.
type Variable string

// UnmarshalText reads NAME=VALUE, and drops the value.
func (v *Variable) UnmarshalText(text []byte) error {
	name, _, _ := bytes.Cut(text, []byte("="))
	*v = Variable(name)
	return nil
}

// Binding is a port of the host.
type Binding struct{ HostIP, HostPort string }

// Network has the addresses of a container in one network. Each may be "".
type Network struct {
	IPAddress, Gateway             string
	GlobalIPv6Address, IPv6Gateway string
}

// Descriptor names the manifest of an image for one platform.
type Descriptor struct {
	Digest   string
	Platform json.RawMessage `json:",omitempty"`
}

// StatusCreated is the status of a container that has never run.
const StatusCreated = "created"

// ShortName returns the name as 'docker ps' shows it.
func (c *Container) ShortName() string { return strings.TrimPrefix(c.Name, "/") }

// Problem returns why the container must get no traffic, or "". planned means that an operator has
// caused that.
func (c *Container) Problem() (problem string, planned bool) {
	ended := c.Process == ""
	health := c.State.Health.Status
	stopping := c.gotStopSignal() || c.State.Status == "stopping" // only Podman has that status
	switch {
	case c.State.Status == StatusCreated:
		return "the container has not started", true
	case stopping, ended && c.StoppedAt.After(c.State.StartedAt):
		// Other agents keep the first output of a status, so the text must still be true after the exit.
		return "the container has got a stop signal", true
	case ended && c.State.Pid != 0:
		return "the container has exited", false // Docker does not know that yet
	case ended:
		return fmt.Sprintf("the container has exited with code %d", c.State.ExitCode), false
	case c.State.Status == "paused":
		return "the container is paused", true
	case health == "starting":
		return "the HEALTHCHECK has not passed yet", false
	case health == "unhealthy":
		return "the HEALTHCHECK fails", false
	}
	return "", false
}

// Numbers of signals on Linux.
const (
	sigInt    = 2
	sigKill   = 9
	sigTerm   = 15
	sigRTFrom = 34
	sigRTTo   = 64
)

// gotStopSignal reports whether the last run of the container has got a stop signal. That counts until the
// process ends: the time that Docker waits can come from the command or the daemon, and is not known here.
func (c *Container) gotStopSignal() bool {
	if len(c.Signals) == 0 {
		return false
	}

	// Other signals usually ask for a reload. So may SIGQUIT: Java prints its threads.
	stopSignals := []int{sigInt, sigKill, sigTerm, cmp.Or(signalNumber(c.Config.StopSignal), sigTerm)}
	return slices.ContainsFunc(stopSignals, func(signal int) bool { return c.Signals[signal].After(c.State.StartedAt) })
}

// signalNames are those of Linux, from the number 1 on.
const signalNames = "HUP INT QUIT ILL TRAP ABRT BUS FPE KILL USR1 SEGV USR2 PIPE ALRM TERM STKFLT " +
	"CHLD CONT STOP TSTP TTIN TTOU URG XCPU XFSZ VTALRM PROF WINCH IO PWR SYS"

// signalNumber reads a STOPSIGNAL, such as 3, SIGQUIT or RTMIN+3. It returns 0 for another text.
func signalNumber(text string) int {
	if number, err := strconv.Atoi(text); err == nil {
		return number
	}
	name := strings.TrimPrefix(strings.ToUpper(text), "SIG")
	for prefix, base := range map[string]int{"RTMIN": sigRTFrom, "RTMAX": sigRTTo} {
		if rest, found := strings.CutPrefix(name, prefix); found {
			offset, _ := strconv.Atoi(rest) // 0 if there is none
			return base + offset
		}
	}
	return slices.Index(strings.Fields(signalNames), name) + 1
}
