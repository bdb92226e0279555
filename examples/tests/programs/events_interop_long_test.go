//go:build long

package programs_test

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
)

// TestMixedEvents: user events arrive unchanged on all members, for each combination of program and
// agent.
func TestMixedEvents(t *testing.T) {
	mixed(t, func(m *mix) {
		agents := m.four(func(name string) []string {
			return []string{
				m.writes(name, "user"),
				fmt.Sprintf(`-event-handler=user:raw=cat >%s.$SERF_SELF_NAME`, m.stage.Path("raw")),
			}
		})
		var want []string
		for _, a := range agents {
			for _, program := range []string{"serf", "gossip"} {
				for i := range 3 {
					name := fmt.Sprintf("%s-at-%s", program, a.Name)
					if r := m.cli(program, a, "event", "-coalesce=false", name, fmt.Sprint(i)); r.Code != 0 {
						m.Fatalf("event: %+v", r)
					}
					want = append(want, fmt.Sprint(name, " ", i))
				}
			}
		}
		for _, a := range agents {
			m.written(a, "user", want...)
		}

		// A payload arrives unchanged, with one more newline. No payload is the same as an empty
		// one.
		for _, a := range agents {
			const payload = "über\tzwei\n\x01Zeilen \xff"
			m.must(a, "event", "-coalesce=false", "raw", payload)
			for _, b := range agents {
				raw := m.stage.Path("raw." + b.Name)
				m.eventually(func() error {
					if got, err := os.ReadFile(raw); err != nil || string(got) != payload+"\n" {
						return fmt.Errorf("%s got %q, %v, want %q", b.Name, got, err, payload+"\n")
					}
					return os.Remove(raw)
				})
			}
		}

		// Of coalesced events that arrive together, Serf handles only the newest, and gossip all. On a
		// busy machine, this may need several attempts.
		for _, a := range agents {
			round := 0
			m.eventually(func() error {
				round++
				name := fmt.Sprintf("coalesced-%s-%d", a.Name, round)
				for _, payload := range []string{"1", "2", "3"} {
					m.must(a, "event", name, payload)
				}
				for _, b := range agents {
					m.eventually(func() error {
						got := lines(m.stage.Path(b.Name + ".user"))
						if !slices.Contains(got, name+" 3") {
							return fmt.Errorf("%s has not got %s 3", b.Name, name)
						}
						return nil
					})
				}
				for _, b := range agents {
					want := []string{name + " 1", name + " 2", name + " 3"}
					if strings.HasPrefix(b.Name, "serf") {
						want = want[2:]
					}
					got := slices.DeleteFunc(lines(m.stage.Path(b.Name+".user")), func(line string) bool {
						return !strings.HasPrefix(line, name+" ")
					})
					if !slices.Equal(got, want) {
						return fmt.Errorf("%s has handled %q, want %q", b.Name, got, want)
					}
				}
				return nil
			})
		}
	})
}
