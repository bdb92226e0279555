package config

import (
	"cmp"
	"slices"
)

// Override is a switch that one source turns on, and a later one off. Serf and gossip 0.10.0 ignore
// the later source, so they run with the switch on.
type Override struct {
	Key     string
	On, Off string // each a file with its line, or a flag
}

// Overrides reads the files again, and returns the switches that are off because of an override.
func (src *Source) Overrides() []Override { return src.load().overrides }

// noteOverride updates l.overrides. Call it before the value is set.
func (l *loader) noteOverride(s *setting, value any, origin string) {
	isOn, isSwitch := s.field(&l.cfg).(*bool)
	if !isSwitch || s.initial != nil { // each version can turn off a switch that is on by default
		return
	}

	if value.(bool) {
		l.overrides = slices.DeleteFunc(l.overrides, func(o Override) bool { return o.Key == s.key })
	} else if *isOn {
		l.overrides = append(l.overrides, Override{Key: s.key, On: cmp.Or(l.origins[s.key], flagOrigin(s)), Off: origin})
	}
}

func flagOrigin(s *setting) string { return "the flag -" + s.flag }
