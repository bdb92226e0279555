package install

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/internal/deploy/install/compose"
)

func docker(args ...string) Command {
	return Command{Args: append([]string{"docker"}, args...), Dir: "/"}
}

// listContainers returns the containers with a label, sorted by service, without those of
// "compose run". The inspection fails if a container was removed after it was listed, so a failed
// inspection is repeated as long as the list changes.
func (in Installer) listContainers(ctx context.Context, label, value string) (compose.Containers, error) {
	var list compose.Containers
	var inspectedIDs string // the containers of the previous attempt
	var inspectErr error    // why that attempt has failed
	for {
		ids, psErr := in.System.Output(ctx, docker("ps", "--all", "--quiet",
			"--filter", "label=com.docker.compose.oneoff=False", "--filter", "label="+label+"="+value))
		if psErr != nil || ids == "" {
			return nil, psErr
		}
		if ids == inspectedIDs { // no container was removed, so the failure has another cause
			return nil, inspectErr
		}

		inspectedIDs = ids
		inspectErr = in.inspect(ctx, &list, "container", strings.Fields(ids)...)
		if inspectErr == nil {
			slices.SortStableFunc(list, func(a, b compose.Container) int {
				return cmp.Compare(a.Service(), b.Service())
			})
			return list, nil
		}
	}
}

// inspect decodes the output of "docker KIND inspect" into result.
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

// without returns a copy of names that lacks the others.
func without(names, others []string) []string {
	return where(names, func(name string) bool { return !slices.Contains(others, name) })
}
