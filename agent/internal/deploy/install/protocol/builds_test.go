package protocol

import (
	"fmt"
	"slices"
	"testing"
)

func digest(n int) string { return fmt.Sprintf("sha256:%064d", n) }

func TestBuildsOf(t *testing.T) {
	t.Parallel()
	web := func(digest string) Digests { return Digests{ImageKey("web:v1"): digest} }
	for name, tt := range map[string]struct {
		hosts []Digests
		want  []string
	}{
		"the same build":       {[]Digests{web(digest(1)), web(digest(1))}, []string{digest(1)}},
		"the tag has moved":    {[]Digests{web(digest(2)), web(digest(1))}, []string{digest(2), digest(1)}},
		"two architectures":    {[]Digests{web(Identity(digest(1), digest(2))), web(Identity(digest(1), digest(3)))}, []string{digest(1)}},
		"a host does not know": {[]Digests{nil, web(digest(1))}, []string{digest(1)}},
		"one local build":      {[]Digests{web(digest(1)), web("")}, nil},
		"no digest":            {[]Digests{web("latest")}, nil},
		"another image":        {[]Digests{{ImageKey("jobs:v1"): digest(1)}}, nil},
	} {
		if got := BuildsOf(tt.hosts).Of("web:v1"); !slices.Equal(got, tt.want) {
			t.Errorf("%s: got %q", name, got)
		}
	}
}

func TestBuildsFitIntoACall(t *testing.T) {
	t.Parallel()
	var hosts []Digests
	for host := range 10 {
		digests := Digests{}
		for image := range 500 {
			digests[ImageKey(fmt.Sprint(image))] = Identity(digest(host), digest(host))
		}
		hosts = append(hosts, digests)
	}

	builds := BuildsOf(hosts)
	if size := len(encode(Call{Order: Order{Builds: builds}})); builds == "" || size > MaxMessage*3/4 {
		t.Errorf("the call has %d bytes", size)
	}
	if size := len(Report{Digests: hosts[0]}.Line()); size > MaxMessage {
		t.Errorf("the report has %d bytes", size)
	}
}
