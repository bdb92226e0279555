package setup

import (
	"strings"
	"testing"
)

func TestEditedFrontend(t *testing.T) {
	t.Parallel()
	h := history{t, "haproxy", files{mainFile: strings.ReplaceAll(debianMain, "\n", "\r\n")}}
	h.apply(Request{Hosts: shop.Hosts})
	h.edit(mainFile, "    option forwardfor if-none\r\n", "\tmaxconn 9 # mine\r\n")
	h.apply(shop)
	h.apply(api)
	h.edit(mainFile, "api.test }\r\n    default", "api.test } { src 10.0.0.1 }\r\n    default")
	if p, err := h.plan(api); err != nil || len(p.changes()) > 0 {
		t.Errorf("the same command changes an edited rule: %v", err)
	}
	h.has(h.apply(Request{Service: "api", Remove: true}), "api can still get requests", "{ src 10.0.0.1 }")
	h.edit(mainFile, " { src 10.0.0.1 }", "")
	h.apply(Request{Service: "api", Remove: true})
	h.edit(mainFile, "|x.real.ip", "")
	if _, err := h.plan(Request{TrustedProxies: []string{"::1"}}); err == nil || !strings.Contains(err.Error(), "that line was edited") {
		t.Errorf("got %v", err)
	}
	h.edit(ownFile, "inter 2s", "inter 3s")
	h.has(h.apply(Request{Remove: true}), "maxconn 9 # mine", "Left web in target haproxy/edge")
	text := h.files[mainFile]
	h.has(text, "\tmaxconn 9 # mine\r\n", "\nbackend http-80:local")
	if strings.Contains(text, ".test") || strings.Contains(text, "forwardfor") || strings.Count(text, "\n") != strings.Count(text, "\r\n") {
		t.Errorf("after -remove: %q", text)
	}
}

func TestEditedLocalBackend(t *testing.T) {
	t.Parallel()
	const mine = "    timeout server 1s\n"
	h := history{t, "haproxy", files{mainFile: debianMain}}
	h.apply(api)
	h.files[mainFile] += mine
	h.has(h.apply(Request{Service: "api", Remove: true}), "Left backend http-80:local")
	h.has(h.files[mainFile], "no-check\n"+mine)
}

func TestTCPNeedsAddress(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{modeTCP, modeGRPC} {
		h := history{t, "haproxy", files{mainFile: debianMain}}
		h.refuses(Request{Mode: mode}, "-listen 0.0.0.0:80 for all addresses")
		h.apply(Request{Mode: mode, Listen: "10.0.0.5:80"})
		h.refuses(Request{Listen: ":81"}, "-listen :81 would open web") // the backend has the mode
		h.leaks()
	}
}

const pathRule = "    use_backend api if { var(txn.host) -m str shop.test } { path_beg /api/ }\n"

// The manual's rule for a path neither gives the name away, nor takes it from its service.
func TestPathRuleIsNoHostName(t *testing.T) {
	t.Parallel()
	for _, withRecord := range []bool{true, false} {
		h := history{t, "haproxy", files{mainFile: debianMain}}
		h.apply(api)
		h.edit(mainFile, "    default_backend", pathRule+"    default_backend")
		if !withRecord {
			delete(h.files, "/etc/haproxy/.lbsync.cfg.init")
		}
		h.apply(Request{Hosts: shop.Hosts})
		h.has(h.files[mainFile], pathRule+"    use_backend http-80:local if challenge", "use_backend web if { var(txn.host) -m str shop.test }\n")

		h.edit(mainFile, "    default_backend", pathRule+"    default_backend")
		h.refuses(Request{Service: "api", Hosts: shop.Hosts}, "web gets the requests for shop.test")
	}
}

// A second rule would admit the clients that the user has shut out.
func TestRestrictedRuleStaysAHostName(t *testing.T) {
	t.Parallel()
	for name, loseEvidence := range map[string]func(history){
		"without the record": func(h history) { delete(h.files, "/etc/haproxy/.lbsync.cfg.init") },
		"without challenges": func(h history) { h.edit(mainFile, "use_backend http-80:local if", "# ") },
	} {
		h := history{t, "haproxy", files{mainFile: debianMain}}
		h.apply(api)
		h.edit(mainFile, "api.test }\n    default", "api.test } { src 10.0.0.1 }\n    default")
		loseEvidence(h)
		want := h.files[mainFile]
		if h.apply(api); h.files[mainFile] != want {
			t.Errorf("%s:\n%s", name, h.files[mainFile])
		}
	}
}
