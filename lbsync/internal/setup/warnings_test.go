package setup

import (
	"strings"
)

// warns checks that a request has one warning, with a text. Without a text, it must have none.
func (h history) warns(r Request, text string) {
	h.Helper()
	p, err := h.plan(r)
	if err != nil {
		h.Fatal(err)
	}
	if got := strings.Join(p.warnings, "\n"); len(p.warnings) > 1 || (got == "") != (text == "") || !strings.Contains(got, text) {
		h.Errorf("%s, %+v: got %q, want %q", h.kind, r, got, text)
	}
}
