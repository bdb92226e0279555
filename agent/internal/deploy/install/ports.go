package install

import (
	"context"
	"slices"

	"github.com/gossip/gossip/agent/internal/deploy/install/compose"
)

// PublishesPort reports whether Docker publishes the port of the service for the Compose project. With host
// networking, it does not.
func (in Installer) PublishesPort(ctx context.Context) (bool, error) {
	p, err := in.readProject(ctx)
	if err != nil {
		return false, err
	}
	return slices.ContainsFunc(p.active, func(s compose.Service) bool { return s.Publishes(in.Port) }), nil
}
