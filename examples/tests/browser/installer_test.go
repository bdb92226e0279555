package browser

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"sync"
	"testing"
	"time"

	"github.com/gossip/gossip/examples/internal/harness"
)

// webHost is an agent with mocks of the service web and of its installer.
type webHost struct {
	agent

	mu    sync.Mutex
	order map[string]any // of the last install
	state condition
}

// condition is what is wrong with a webHost.
type condition struct {
	code, text string // of a difference
	runs       string // in place of the installed release
	unready    string // a release that fails the check
	diskFull   bool   // each install fails
	errors     bool   // each request fails, except the check
}

func (h *webHost) set(c condition) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.state = c
}

// startWeb gives each agent a /run of its own, because the socket of an installer has a fixed path.
func startWeb(t *testing.T, names ...string) (list []*webHost) {
	t.Helper()
	unshare := exec.CommandContext(t.Context(), "unshare", "-rm", "true")
	if err := unshare.Run(); err != nil {
		t.Skipf("no mount namespace: %v", err)
	}
	listen := func(network, addr string) net.Listener {
		l, err := net.Listen(network, addr)
		must(t, err)
		t.Cleanup(func() { l.Close() })
		return l
	}
	gossip := stage(t).Program("gossip")
	args := []string{"-default-level=operate", "-event-handler=entry:deploy/web/release=" + gossip + " service install web"}
	agents := startWith(t, names, args, func(options []string) *harness.Process {
		h, s := &webHost{}, stage(t)
		list = append(list, h)
		must(t, os.Mkdir(s.Path("gossip-install"), 0o700))
		l := listen("unix", s.Path("gossip-install/web"))
		go func() {
			for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
				go h.answer(conn)
			}
		}()
		return background(t, nil, unshare.Path, append([]string{"-rm", "sh", "-c", `mount --bind "$0" /run && exec "$@"`, s.Dir, gossip}, options...)...)
	})
	for i, h := range list {
		h.agent = agents[i]
		l := listen("tcp", h.host+":8080")
		go func() { _ = http.Serve(l, h) }()
		h.put(t, "agent/service/register",
			fmt.Sprintf(`{"Name": "web", "Port": 8080, "Check": {"HTTP": "http://%s/health", "Interval": "1s"}}`, l.Addr()))
	}
	return list
}

func (h *webHost) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.state.errors && r.URL.Path != "/health" || h.order["release"] == h.state.unready {
		w.WriteHeader(http.StatusInternalServerError)
	}
}

func (h *webHost) answer(conn net.Conn) {
	defer conn.Close()
	var request map[string]any
	if json.NewDecoder(conn).Decode(&request) != nil {
		return
	}
	if request["watch"] != nil {
		for tick := time.Tick(100 * time.Millisecond); json.NewEncoder(conn).Encode(h.report()) == nil; {
			<-tick
		}
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	answer := "{}"
	switch {
	case request["log"] != nil, request["compare_tag"] != nil:
	case h.state.diskFull:
		h.order, answer = nil, `{"error": "no space left on device"}`
	case request["purpose"] == "repair":
		h.order, h.state = request, condition{}
	case request["purpose"] != nil, request["release"] != h.order["release"]:
		h.order = request
	}
	fmt.Fprintln(conn, answer)
}

func (h *webHost) report() map[string]any {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.order == nil {
		return map[string]any{}
	}
	observed := map[string]any{"release": h.order["release"]}
	if h.state.runs != "" {
		observed["release"] = h.state.runs
	}
	if h.state.code != "" {
		observed["differences"] = []map[string]any{{"code": h.state.code, "part": "app", "text": h.state.text, "age_seconds": 30}}
	}
	return map[string]any{"order": h.order, "observed": observed}
}
