package install

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strings"
	"time"
)

const (
	projectLabel = "com.docker.compose.project"
	folderLabel  = projectLabel + ".working_dir"
	filesLabel   = projectLabel + ".config_files"
	serviceLabel = "com.docker.compose.service"
	numberLabel  = "com.docker.compose.container-number"

	// The states of a HEALTHCHECK.
	starting  = "starting"
	healthy   = "healthy"
	unhealthy = "unhealthy"
)

// container is a part of the output of "docker inspect".
type container struct {
	ID, Name, Image string
	Created         time.Time
	RestartCount    int
	State           struct {
		Status, Error string
		Running       bool // also between restarts
		ExitCode      int
		Health        struct{ Status string }
	}
	Config struct {
		Image  string
		Env    []string
		Labels map[string]string
	}
	HostConfig struct{ RestartPolicy struct{ Name string } }
	Mounts     []struct {
		Type, Name, Source, Destination string
		RW                              bool
	}
}

func (c container) service() string { return c.Config.Labels[serviceLabel] }

// started is false for a container that cannot start, as with a port in use. It has no log.
func (c container) started() bool { return c.State.Status != "created" }

func (c container) failed() bool { return c.started() && c.State.ExitCode != 0 }

// crashed can be wrong for a container that runs again: Docker has then reset its exit code.
func (c container) crashed() bool {
	return c.failed() || c.RestartCount > 0 && c.State.Status == "running"
}

// finished reports whether it has exited with 0, and is not restarted.
func (c container) finished() bool {
	return c.State.Status == "exited" && !c.failed() && !restartsAlways(c.HostConfig.RestartPolicy.Name)
}

func restartsAlways(policy string) bool {
	return policy == "always" || policy == "unless-stopped" || policy == "any"
}

func (c container) removing() bool { return c.State.Status == "removing" }

func (c container) runs() bool { return c.State.Running }

// is compares the health of a container that runs. Docker calls each stopped one unhealthy.
func (c container) is(health string) bool {
	return c.State.Status == "running" && c.State.Health.Status == health
}

// files returns the Compose files that it was created from.
func (c container) files() (list []string) {
	for file := range strings.SplitSeq(c.Config.Labels[filesLabel], ",") {
		list = append(list, absolute(c.Config.Labels[folderLabel], file))
	}
	return list
}

type containers []container

func (list containers) of(services ...string) containers {
	return where(list, func(c container) bool { return slices.Contains(services, c.service()) })
}

func (list containers) ids() (ids []string) {
	for _, c := range list {
		ids = append(ids, c.ID)
	}
	return ids
}

func (list containers) services() (names []string) {
	for _, c := range list {
		names = append(names, c.service())
	}
	return slices.Compact(names)
}

// verdicts returns whether the HEALTHCHECK of each service passes in any replica, if that is known.
func (list containers) verdicts() map[string]bool {
	passes := map[string]bool{}
	for _, c := range list {
		if c.is(healthy) || c.is(unhealthy) {
			passes[c.service()] = passes[c.service()] || c.is(healthy)
		}
	}
	return passes
}

// leftovers returns the replacements that an interrupted Compose has created beside the old containers.
// Their names block the next one. If the old container is gone, the replacement has its anonymous
// volumes, and must stay.
func (list containers) leftovers() containers {
	return where(list, func(c container) bool {
		return !c.started() && slices.ContainsFunc(list.of(c.service()), func(old container) bool {
			return old.Created.Before(c.Created) && old.Config.Labels[numberLabel] == c.Config.Labels[numberLabel]
		})
	})
}

func docker(args ...string) Command {
	return Command{Args: append([]string{"docker"}, args...), Dir: "/"}
}

// containers returns those with a label, sorted by service, without those of "compose run".
func (in Installer) containers(ctx context.Context, label, value string) (list containers, err error) {
	for last := ""; ; {
		ids, psErr := in.System.Output(ctx, docker("ps", "--all", "--quiet",
			"--filter", "label=com.docker.compose.oneoff=False", "--filter", "label="+label+"="+value))
		if psErr != nil || ids == "" {
			return nil, psErr
		}
		if ids == last { // the cause is not a container that was removed meanwhile
			return nil, err
		}
		if err = in.inspect(ctx, &list, "container", strings.Fields(ids)...); err == nil {
			slices.SortStableFunc(list, func(a, b container) int { return cmp.Compare(a.service(), b.service()) })
			return list, nil
		}
		last = ids
	}
}

func (in Installer) inspect(ctx context.Context, result any, kind string, names ...string) error {
	text, err := in.System.Output(ctx, docker(append([]string{kind, "inspect", "--"}, names...)...))
	if err != nil {
		return err
	}
	return json.Unmarshal([]byte(text), result)
}

// where returns a copy of a list with the elements that match.
func where[S ~[]E, E any](list S, match func(E) bool) S {
	return slices.DeleteFunc(slices.Clone(list), func(e E) bool { return !match(e) })
}

func without(names, others []string) []string {
	return where(names, func(name string) bool { return !slices.Contains(others, name) })
}
