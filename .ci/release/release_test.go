package main

import (
	"os"
	"testing"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestRoff(t *testing.T) {
	help := "Usage: x [options]\n\n  Text of\n  two lines.\n\nOptions:\n\n  -a FILE  read it\n  -b, or a very long name\n             its description\n"
	want := "\\&Usage: x [options]\n.PP\n\\&Text of\n\\&two lines.\n.PP\n.SS Options\n.PP\n.TP\n\\fB\\-a FILE\\fR\nread it\n" +
		".TP\n\\fB\\-b, or a very long name\\fR\n\\&its description\n"
	if got := roff(help, 2); got != want {
		t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}

	help = "A sentence that is not a heading:\n\n  x a\n  x b\n"
	want = "\\&A sentence that is not a heading:\n.PP\n.br\n\\&x a\n.br\n\\&x b\n"
	if got := roff(help, 0); got != want {
		t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}
}

// Otherwise, each commit and each change of a page would repeat all journeys.
func TestReleaseForTestsHasOnlyTheProduct(t *testing.T) {
	r, err := newRelease("1.2.3", t.TempDir())
	check(t, err)
	defer os.RemoveAll(r.work)
	shipped := *r
	check(t, r.keepOnlyProduct())
	if r.commit == shipped.commit || r.time.Equal(shipped.time) {
		t.Errorf("it has the commit %s of %s", r.commit, r.time)
	}

	hasOwnText := map[string]bool{}
	for _, e := range r.manual {
		hasOwnText[e.name] = e.source != r.text("page")
	}
	for name, want := range map[string]bool{
		"README.md": false, "docs/upgrade.md": false, "docs/images/hosts.svg": false, "modules/host/main.tf": true,
	} {
		if got, found := hasOwnText[name]; !found || got != want {
			t.Errorf("%s: packed %t, with its text %t", name, found, got)
		}
	}
}
