package update

import (
	"cmp"
)

// DefaultSettle is the default of Config.Settle.
//
// Deprecated: Leave Config.Settle at 0.
const DefaultSettle = settle

// applyDeprecated completes the configuration from its deprecated fields.
func (cfg *Config) applyDeprecated() {
	cfg.Settle = cmp.Or(cfg.Settle, settle)
	if cfg.Distrust == nil {
		cfg.Distrust = cfg.Doubt
	}
}
