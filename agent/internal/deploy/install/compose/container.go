package compose

import (
	"slices"
	"strconv"
	"strings"
	"time"
)

// The labels that Compose gives a container.
const (
	ProjectLabel = "com.docker.compose.project"
	FolderLabel  = ProjectLabel + ".working_dir"
	FilesLabel   = ProjectLabel + ".config_files"
	ServiceLabel = "com.docker.compose.service"
	numberLabel  = "com.docker.compose.container-number"
)

// The states of a HEALTHCHECK.
const (
	Starting  = "starting"
	Healthy   = "healthy"
	Unhealthy = "unhealthy"
)

// Container is a part of the output of "docker inspect".
type Container struct {
	ID, Name, Image string
	Created         time.Time
	RestartCount    int
	State           struct {
		Status, Error         string
		Running               bool // also between restarts
		ExitCode              int
		StartedAt, FinishedAt time.Time
		Health                struct{ Status string }
	}
	Config struct {
		Image  string
		Env    []string
		Labels map[string]string

		StopTimeout int // in seconds; 0 without a stop_grace_period
	}
	HostConfig struct {
		RestartPolicy struct{ Name string }
		PortBindings  map[string][]struct{ HostPort string }
	}
	Mounts []Attachment
}

// Service returns the name of its Compose service.
func (c Container) Service() string { return c.Config.Labels[ServiceLabel] }

// Started reports whether the container has ever run. One that cannot start, as with a port in use,
// has no log.
func (c Container) Started() bool { return c.State.Status != "created" }

// Failed reports whether its last run has ended with an error.
func (c Container) Failed() bool { return c.Started() && c.State.ExitCode != 0 }

// Finished reports whether it has exited with 0, and is not restarted.
func (c Container) Finished() bool {
	return c.State.Status == "exited" && !c.Failed() && !RestartsAlways(c.HostConfig.RestartPolicy.Name)
}

// RestartsAlways reports whether a restart policy also applies after an exit with 0.
func RestartsAlways(policy string) bool {
	return policy == "always" || policy == "unless-stopped" || policy == "any"
}

// Removing reports whether Docker is removing it.
func (c Container) Removing() bool { return c.State.Status == "removing" }

// Runs reports whether the container runs, or waits for an automatic restart.
func (c Container) Runs() bool { return c.State.Running }

// Is reports whether the container runs, and has the given health. Docker calls each stopped
// container unhealthy.
func (c Container) Is(health string) bool {
	return c.State.Status == "running" && c.State.Health.Status == health
}

// Ports returns the fixed ports of the host that it publishes.
func (c Container) Ports() (ports []uint16) {
	for _, bindings := range c.HostConfig.PortBindings {
		for _, b := range bindings {
			if port, err := strconv.ParseUint(b.HostPort, 10, 16); err == nil && port != 0 {
				ports = append(ports, uint16(port))
			}
		}
	}
	return ports
}

// Files returns the Compose files that it was created from.
func (c Container) Files() (list []string) {
	for file := range strings.SplitSeq(c.Config.Labels[FilesLabel], ",") {
		list = append(list, absolute(c.Config.Labels[FolderLabel], file))
	}
	return list
}

// Containers are sorted by service.
type Containers []Container

// Of returns the containers of some services.
func (list Containers) Of(names ...string) Containers {
	return list.Where(func(c Container) bool { return slices.Contains(names, c.Service()) })
}

// IDs returns the ID of each container.
func (list Containers) IDs() (ids []string) {
	for _, c := range list {
		ids = append(ids, c.ID)
	}
	return ids
}

// Services returns the name of each service once.
func (list Containers) Services() (names []string) {
	for _, c := range list {
		names = append(names, c.Service())
	}
	return slices.Compact(names)
}

// Verdicts returns whether the HEALTHCHECK of each service passes in any replica, if that is known.
func (list Containers) Verdicts() map[string]bool {
	passes := map[string]bool{}
	for _, c := range list {
		if c.Is(Healthy) || c.Is(Unhealthy) {
			passes[c.Service()] = passes[c.Service()] || c.Is(Healthy)
		}
	}
	return passes
}

// Leftovers returns the replacements that an interrupted Compose has created beside the old containers.
// Their names block the next one. If the old container is gone, the replacement has its anonymous
// volumes, and must stay.
func (list Containers) Leftovers() Containers {
	return list.Where(func(c Container) bool {
		return !c.Started() && slices.ContainsFunc(list.Of(c.Service()), func(old Container) bool {
			return old.Created.Before(c.Created) && old.Config.Labels[numberLabel] == c.Config.Labels[numberLabel]
		})
	})
}

// Where returns a copy with the containers that match.
func (list Containers) Where(match func(Container) bool) Containers {
	return slices.DeleteFunc(slices.Clone(list), func(c Container) bool { return !match(c) })
}
