package config

import (
	"flag"
	"testing"
)

// sourceOf returns the source of a command line of the agent.
func sourceOf(t *testing.T, args ...string) *Source {
	t.Helper()
	fs := flag.NewFlagSet("agent", flag.ContinueOnError)
	src := Flags(fs, nil)
	if err := fs.Parse(args); err != nil {
		t.Fatal(err)
	}
	return src
}

func TestLaterFalseTurnsEachSwitchOff(t *testing.T) {
	t.Parallel()
	for _, s := range settings {
		if _, isSwitch := s.field(new(Config)).(*bool); !isSwitch {
			continue
		}
		on := "-config-file=" + write(t, "on.json", `{"`+s.key+`": true}`)
		later := []string{"-config-file=" + write(t, "off.json", `{"`+s.key+`": false}`)}
		if s.flag != "" {
			later = append(later, "-"+s.flag+"=false")
		}
		for _, off := range later {
			if got, err := parse(on, off); err != nil || s.value(&got) != false {
				t.Errorf("%s after %s: got %v, %v", s.key, off, s.value(&got), err)
			}
		}
	}
}
