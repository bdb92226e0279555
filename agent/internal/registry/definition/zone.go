package definition

import (
	"fmt"

	"github.com/gossip/gossip/agent/service"
)

// validateZoneMinimum checks the key service.MetaPreferZone of a new definition. It is no part of
// Validate, which also reads entries: version 0.10.0 stores and publishes any value, and such an
// instance must keep its traffic.
func (s Service) validateZoneMinimum() error {
	text, ok := s.Meta[service.MetaPreferZone]
	if !ok {
		return nil
	}
	if _, err := service.ParseZoneMinimum(text); err != nil {
		return &FieldError{"meta", fmt.Errorf("%s: %w", service.MetaPreferZone, err)}
	}
	return nil
}
