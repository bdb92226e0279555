package containers

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/internal/containers/desired"
	"github.com/gossip/gossip/agent/internal/system/docker"
)

// entry is what the watcher keeps of a container in Docker's list.
type entry struct {
	id, name string
	labelled bool // it has labels for gossip
	created  bool // it has never run
	up       bool // it runs, and passes its HEALTHCHECK if it has one
	digest   digest
}

// digest changes if a container has changed, apart from a restart.
type digest [sha256.Size]byte

// listContainers returns all containers.
func listContainers(ctx context.Context, pool *docker.Pool) (list []entry, err error) {
	err = pool.List(ctx, "/containers/json?all=1", func(s summary) { list = append(list, s.entry()) })
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errDocker, err)
	}
	return list, nil
}

// summary is a container in Docker's list.
type summary struct {
	ID            string
	Names         []string
	State, Status string
	Labels        map[string]string
	Ports         []struct {
		IP                      string
		PrivatePort, PublicPort int
	}
}

func (s summary) entry() entry {
	e := entry{id: s.ID, name: s.name(), labelled: desired.HasLabels(s.Labels), created: s.State == desired.StatusCreated}
	if e.labelled {
		e.up = isUp(s.State, s.detail())
		e.digest = s.digest()
	}
	return e
}

// isUp takes the status and the health of a container, from a list or an inspection.
func isUp(status, health string) bool {
	return status == "running" && (health == "" || health == "healthy")
}

// name returns the container's own name. Links add names with a second slash.
func (s summary) name() string {
	at := slices.IndexFunc(s.Names, func(name string) bool { return strings.Count(name, "/") <= 1 })
	if at < 0 {
		return s.ID
	}
	return s.Names[at]
}

// detail returns the health or the exit code, which Status has in parentheses, beside a time.
func (s summary) detail() string {
	_, detail, _ := strings.Cut(s.Status, "(")
	detail, _, _ = strings.Cut(detail, ")")
	return detail
}

func (s summary) digest() digest {
	var ports []string
	for _, p := range s.Ports {
		ports = append(ports, fmt.Sprint(p))
	}
	slices.Sort(ports)
	return sha256.Sum256([]byte(strings.Join(append(ports, s.name(), s.State, s.detail()), " ")))
}
