package config

import (
	"fmt"
	"time"

	"github.com/zclconf/go-cty/cty"
)

// deprecatedHAProxy has the deprecated settings of an haproxy target.
type deprecatedHAProxy struct {
	// StateFile is the server-state-file of the main configuration; empty for none.
	StateFile string `hcl:"state_file" as:"path"`
}

// deprecatedRuntime has the deprecated settings of a runtime block.
type deprecatedRuntime struct {
	// KeepManual is what is not reverted if another program changes it: KeepWeight, KeepState.
	KeepManual []string `hcl:"keep_manual"`
	// WithoutFile changes servers at runtime although the file cannot be written.
	WithoutFile bool `hcl:"without_file"`
}

// Values of keep_manual.
const (
	KeepWeight = "weight"
	KeepState  = "state"
)

func (b block) checkKeepManual(values []string) {
	for _, v := range values {
		if v != KeepWeight && v != KeepState {
			b.fault("keep_manual", "keep_manual has %q; want %q or %q", v, KeepWeight, KeepState)
		}
	}
}

// Flap is the deprecated flap block; see instance.Flap. It is zero without the block.
type Flap struct {
	HalfLife time.Duration `hcl:"half_life" range:"0s 24h"`
	Suppress float64       `hcl:"suppress" range:"1 1000"`
	Reuse    float64       `hcl:"reuse" range:"0.1 1000"`
	Max      time.Duration `hcl:"max" range:"1s 720h"`
}

// flap decodes the flap block of a guard block.
func (b block) flap() Flap {
	if len(b.blocks["flap"]) == 0 {
		return Flap{}
	}
	f := Flap{HalfLife: time.Minute, Suppress: 3, Reuse: 1, Max: 10 * time.Minute}
	flap := b.nested("flap", &f)
	if f.Reuse >= f.Suppress {
		flap.fault("reuse", "reuse is %v; it must be less than suppress, %v", f.Reuse, f.Suppress)
	}
	return f
}

// number returns a number with a fraction, or the default after an error.
func (b block) number(f field) float64 {
	var low, high float64
	if _, err := fmt.Sscan(f.tag.Get("range"), &low, &high); err != nil {
		panic("config: range of " + f.name)
	}
	if v, ok := b.value(f.name, cty.Number); ok {
		if n, _ := v.AsBigFloat().Float64(); low <= n && n <= high {
			return n
		}
		b.fault(f.name, "%s must be a number from %v to %v", f.name, low, high)
	}
	return f.value.Float()
}

// Deprecations returns advice for each deprecated setting in use.
func (cfg *Config) Deprecations() []string {
	var out []string
	add := func(used bool, where, setting, advice string) {
		if used {
			out = append(out, fmt.Sprintf("%s: %s is deprecated; %s", where, setting, advice))
		}
	}

	for _, s := range cfg.Services {
		add(s.Guard.Flap != Flap{}, "service "+s.Name, "flap", "gossip agents detect flapping members")
	}
	for _, t := range cfg.Targets {
		if h := t.HAProxy; h != nil {
			where := "target " + t.ID()
			add(h.StateFile != "", where, "state_file", "generated backends have their own state file")
			add(len(h.Runtime.KeepManual) > 0, where, "keep_manual", "use the commands drain and hold")
			add(h.Runtime.WithoutFile, where, "without_file", "a reload loses changes that are not in the file")
		}
	}
	return out
}
