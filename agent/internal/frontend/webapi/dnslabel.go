package webapi

import (
	"net/http"
	"regexp"
	"sync"

	"github.com/gossip/gossip/dnsserver/zone"
)

// plainName matches names that DNS can carry as they were typed, and that need no quotes in a shell.
var plainName = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^[\w:-]{1,63}(\.[\w:-]{1,63})*$`)
})

// dnsLabel tells the page how the name of a service or member is written in DNS. If the escaped name
// is too long, the label is the name itself if that is plain, and otherwise "". The name need not
// exist, so the answer reveals nothing about the cluster.
func dnsLabel(_ *session, r *http.Request) (any, error) {
	name := r.FormValue("name")
	label, fits := zone.Label(name)
	if !fits && plainName().MatchString(name) {
		label = name
	}
	return map[string]string{"label": label}, nil
}
