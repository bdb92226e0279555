package setup

import (
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestInitWarnsOfAMistypedPath(t *testing.T) {
	t.Parallel()
	pages := http.NewServeMux()
	pages.HandleFunc("shop.test/products", func(http.ResponseWriter, *http.Request) {})
	server := httptest.NewServer(pages)
	defer server.Close()
	addr := server.Listener.Addr().(*net.TCPAddr).AddrPort()

	var notes []string
	o := ServiceOptions{
		Name:  "web",
		Port:  addr.Port(),
		Check: "https://shop.test/health",
		Smoke: []string{"/products", "/product"},
		Note:  func(text string) { notes = append(notes, text) },
	}
	own, _, err := defineService(o, nil)
	if err != nil {
		t.Fatal(err)
	}

	s := ServiceRun{ServiceOptions: o, Plan: ServicePlan{Own: own}, Agent: LocalAgent{Address: addr.Addr().String()}}
	s.warnOfFailingPaths(t.Context())
	if len(notes) != 1 || !strings.Contains(notes[0], "/product gets 404 Not Found") {
		t.Errorf("got %q", notes)
	}
}
