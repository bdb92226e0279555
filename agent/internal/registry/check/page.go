package check

import (
	"context"
	"net"
	"net/http"
	"strconv"
	"strings"

	"github.com/gossip/gossip/agent/internal/registry/definition"
)

// Dial opens a connection. A nil Dial uses the network of the host.
type Dial func(ctx context.Context, network, addr string) (net.Conn, error)

// Page is the answer to one request of a smoke test. It has no text from the service, because a
// page can show the data of users, or secrets in a stack trace.
type Page struct {
	Status int  // of HTTP; 0 without an answer
	Passes bool // a check with this answer would keep the instance in traffic
	Loop   bool // the redirects did not end; Status is 0
}

// RequestPage sends the request of an HTTP check once. Only ctx limits its time.
func RequestPage(ctx context.Context, c definition.Check, dial Dial) Page {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // closes the connections

	o, page := requestHTTP(ctx, c, dial)
	page.Passes = !o.fails()
	return page
}

// String returns a text such as "404 Not Found", or "no answer".
func (p Page) String() string {
	if p.Loop {
		return "a loop of redirects"
	}
	if p.Status == 0 {
		return "no answer"
	}
	return strings.TrimSpace(strconv.Itoa(p.Status) + " " + http.StatusText(p.Status))
}
