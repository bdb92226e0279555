package plan

import (
	"fmt"
	"strings"
	"testing"
)

func TestStages(t *testing.T) {
	t.Parallel()
	for wanted, want := range map[string]string{
		"app released awaits=migrate, db, migrate released needs=db, worker released": "keep[db] replace[migrate] replace[app worker]",
		"app released awaits=migrate, db label, migrate needs=db":                     "replace[db migrate] replace[app]",
		"app released port=2, cache, proxy port=1":                                    "start[cache] replace[app proxy]",
		"a awaits=b, b awaits=a":                                                      "start[a b]",
	} {
		p := Decide(input(Policy{}, "app released port=1, db", wanted))
		var got []string
		for _, stage := range p.Stages() {
			got = append(got, fmt.Sprint(stage.Action, stage.Services.Names()))
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s: got %s, want %s", wanted, got, want)
		}
	}
}
