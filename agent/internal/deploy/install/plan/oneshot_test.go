package plan

import (
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/internal/deploy/install/compose"
)

func TestDatabaseIsNotToldToAddTheLabel(t *testing.T) {
	t.Parallel()
	got := Decide(input(Policy{Refuses: true}, "db data=a", "db data=a passes")).Objections
	if len(got) != 1 || strings.Contains(got[0].Remedy, compose.ReplaceLabel) {
		t.Errorf("got %v", got)
	}
}

func TestResumedDeployKeepsItsOwnContainer(t *testing.T) {
	t.Parallel()
	in := input(Policy{Refuses: true}, "cache", "cache passes")
	in.Attempted = in.Containers
	if got := Decide(in).Objections; len(got) > 0 {
		t.Errorf("got %v", got)
	}
}

func TestJobWithAFolderIsToldOfTheLabel(t *testing.T) {
	t.Parallel()
	got := Decide(input(Policy{Refuses: true}, "job stopped data=a", "job data=a passes ends")).Objections
	if len(got) != 1 || !strings.Contains(got[0].Remedy, "if it is a job that exits, "+addLabel) {
		t.Errorf("got %v", got)
	}
}
