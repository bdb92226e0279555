package service_test

import (
	"testing"

	"github.com/gossip/gossip/agent/service"
)

func TestSelector(t *testing.T) {
	t.Parallel()
	type pairs = map[string]string
	n := service.Node{Tags: pairs{"zone": "a"}}
	i := service.Instance{Name: "Web", Tags: []string{"EU", "v2"}, Meta: pairs{"tier": "1"}}
	for _, tt := range []struct {
		selector service.Selector
		missing  string
	}{
		{service.Selector{}, ""},
		{service.Selector{Name: "Web", Tags: []string{"v2", "EU"}, Meta: i.Meta, MemberTags: n.Tags}, ""},
		{service.Selector{Name: "web", Tags: []string{"eu"}, FoldCase: true}, ""},
		{service.Selector{Name: "web"}, `name "web"`},
		{service.Selector{Tags: []string{"v2", "eu"}}, `tag "eu"`},
		{service.Selector{Meta: pairs{"tier": "2", "absent": ""}}, `meta absent = ""`},
		{service.Selector{MemberTags: pairs{"zone": "A"}, FoldCase: true}, `member tag zone = "A"`},
	} {
		if got := tt.selector.Missing(n, i); got != tt.missing || tt.selector.Matches(n, i) != (got == "") {
			t.Errorf("%+v: missing %q, want %q", tt.selector, got, tt.missing)
		}
	}
}

func TestSelectorFoldsOnlyCase(t *testing.T) {
	t.Parallel()
	i := service.Instance{Name: "web", Tags: []string{"v2"}}
	for _, selector := range []service.Selector{
		{Name: "web-2", FoldCase: true},
		{Tags: []string{"v2", "v3"}, FoldCase: true},
	} {
		if selector.Matches(service.Node{}, i) {
			t.Errorf("%+v matches", selector)
		}
	}
}

func TestAppendAddsMatchingInstancesOfTagsAndRegistrations(t *testing.T) {
	t.Parallel()
	n := service.Node{Name: "a", Tags: map[string]string{"svc:db": "5432", "svc:bad": "x"}}
	registered := []service.Instance{{ID: "web-1", Name: "web"}}

	list := service.Selector{Name: "db"}.Append(nil, n, registered)
	list = service.Selector{Name: "web"}.Append(list, n, registered)
	if len(list) != 2 || list[0].Instance.ID != "db" || list[1].Instance.ID != "web-1" {
		t.Errorf("got %+v", list)
	}
}
