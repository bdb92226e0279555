package config

import (
	"flag"
	"slices"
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

func TestOverrides(t *testing.T) {
	t.Parallel()
	on := write(t, "on.hcl", "cluster_tokens = true\nenable_compression = true")
	off := write(t, "off.hcl", "enable_compression = false\ncluster_tokens = false")
	unset := write(t, "unset.json", `{"cluster_tokens": null}`)
	const file, flagName = "-config-file", "the flag -cluster-tokens"
	onLine, offLine := "'"+on+"' line 1", "'"+off+"' line 2"

	for name, tt := range map[string]struct {
		args []string
		want []Override
	}{
		"two files":        {[]string{file, on, file, off}, []Override{{"cluster_tokens", onLine, offLine}}},
		"off twice":        {[]string{file, on, file, off, "-cluster-tokens=false"}, []Override{{"cluster_tokens", onLine, offLine}}},
		"a flag":           {[]string{file, on, "-cluster-tokens=false"}, []Override{{"cluster_tokens", onLine, flagName}}},
		"two flags":        {[]string{"-cluster-tokens", "-cluster-tokens=false"}, []Override{{"cluster_tokens", flagName, flagName}}},
		"only off":         {[]string{file, off}, nil},
		"off, then on":     {[]string{file, off, file, on}, nil},
		"on again":         {[]string{file, on, file, off, "-cluster-tokens"}, nil},
		"null is no value": {[]string{file, on, file, unset}, nil},
	} {
		if got := sourceOf(t, tt.args...).Overrides(); !slices.Equal(got, tt.want) {
			t.Errorf("%s: got %v, want %v", name, got, tt.want)
		}
	}
}
