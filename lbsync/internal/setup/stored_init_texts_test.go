package setup

import (
	"maps"
	"net/netip"
	"strings"
	"testing"
)

// Package compat has these cases with the programs of the releases.
func TestBlocksWithShortTimeout(t *testing.T) {
	t.Parallel()
	for defaults, timeout := range map[string]string{"": "300ms", " default-server ssl\n": "2s"} {
		for mode, drain := range map[string]string{modeHTTP: "  drain { timeout = \"55s\" }\n", modeTCP: ""} {
			h := history{t, "haproxy", files{mainFile: debianMain + defaults}}
			h.apply(Request{Mode: mode, Listen: anywhere})
			h.edit(ownFile, "\"200ms\" }\n"+drain+"}", "\"200ms\" }\n}")
			h.edit(ownFile, `connect_timeout = "2s"`, `connect_timeout = "`+timeout+`"`)
			h.edit(ownFile, "retries 3", "retries 20")
			if mode == modeTCP {
				h.edit(ownFile, "      \"option srvtcpka\", "+keepaliveTimes+"\n", "")
			}
			before := maps.Clone(h.files)
			if h.apply(Request{Mode: mode}); !maps.Equal(h.files, before) {
				t.Errorf("the old command changes the files: %q", h.files)
			}
			if notes := h.apply(Request{Remove: true}); strings.Contains(h.files[ownFile], "web") {
				t.Errorf("%s\n%s", notes, h.files[ownFile])
			}
		}
	}
}

func TestEarlierFrontend(t *testing.T) {
	t.Parallel()
	const written = debianMain + "\n# Added by gossip-lbsync init.\nfrontend web-80\n    mode http\n    bind :80\n    bind :::80 v6only\n    default_backend web\n"
	block := earlierBackendBlock(Request{Name: "web", Service: "web"}, []string{"default-server port 0"})
	start := setUpByHand.with(files{mainFile: written, ownFile: strings.Replace(byHand, "  backend \"web\" { service = \"web\" }\n", block, 1)})
	h := history{t, "haproxy", maps.Clone(start)}
	h.has(h.apply(Request{}), "only from private addresses")
	h.has(h.files[mainFile], "unless private_peer")

	h.files = maps.Clone(start)
	h.has(h.apply(shop), "web now gets X-Forwarded-For")
	h.has(h.files[ownFile], "timeout tunnel 1h")
	h.apply(api)
	h.has(h.files[mainFile], "bind :::443 v6only ssl", "api.test }\n    default_backend web\n")

	h.files = start.with(files{mainFile: written + "    maxconn 9\n"})
	if _, err := h.plan(api); err == nil || !strings.Contains(err.Error(), "cannot extend") {
		t.Errorf("an edited frontend: %v", err)
	}
	h.has(h.apply(Request{Remove: true}), mainFile+":11: default_backend web")
	h.files = start
	if h.apply(Request{Remove: true}); h.files[mainFile] != debianMain {
		t.Errorf("after -remove:\n%s", h.files[mainFile])
	}
}

func TestEarlierSite(t *testing.T) {
	t.Parallel()
	const path = "/etc/nginx/conf.d/zz-web-80.conf"
	h := history{t, "nginx", files{nginxMain: "http { include conf.d/*.conf; }"}}
	h.apply(Request{Listen: "0.0.0.0:80"})
	extended := history{t, "nginx", maps.Clone(h.files)}
	extended.apply(api)
	present := extended.files[path]
	earlier := site{route: route{backend: "web"}, plain: []netip.AddrPort{netip.MustParseAddrPort("0.0.0.0:80")}}.earlierText()
	for text, want := range map[string]string{earlier: present, earlier + "# mine\n": earlier + "# mine\n"} {
		h := history{t, "nginx", h.files.with(files{path: text})}
		repeated := history{t, "nginx", maps.Clone(h.files)}
		repeated.apply(Request{})
		if converted := strings.Contains(repeated.files[path], "$lbsync_private_"); converted != (text == earlier) {
			t.Errorf("the old command writes:\n%s", repeated.files[path])
		}
		if h.apply(api); h.files[path] != want {
			t.Errorf("-host writes:\n%s", h.files[path])
		}
		h.has(h.files["/etc/nginx/conf.d/zz-api.test-80.conf"], "listen 80;\n    server_name api.test;")
	}
}
