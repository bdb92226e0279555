package setup

import (
	"fmt"
	"net/netip"
	"testing"
)

func TestEditedSite(t *testing.T) {
	t.Parallel()
	const path, mine = "/etc/nginx/conf.d/zz-shop.test-80.conf", "    location /files {\n        root /srv;\n    }\n"
	h := history{t, "nginx", files{nginxMain: "http { include conf.d/*.conf; }"}}
	h.apply(Request{Hosts: shop.Hosts})
	h.edit(path, "    location / {", mine+"    location / {")
	h.apply(shop)
	h.apply(Request{Service: "api", TrustedProxies: []string{"::1"}})
	h.has(h.apply(Request{Remove: true}), "Left "+path, "root /srv;")
	h.has(h.files[path], mine+"    location / {", "location / {\n        if ($lbsync_proto", "::1/128 1;\n}\nserver {")
	h.has(h.files[ownFile], `upstream "web"`)
}

// nginx gives a name to the first site that has it.
func TestRepeatedInitFindsSiteWithItsName(t *testing.T) {
	t.Parallel()
	const rival = "server { listen 80; server_name .shop.test; }"
	h := history{t, "nginx", files{nginxMain: "http { include conf.d/*.conf; }"}}
	h.apply(plainShop)
	h.edit(nginxMain, "; }", "; "+rival+" }")
	h.apply(plainShop)

	h.files["/etc/nginx/conf.d/a.conf"] = rival
	h.refuses(plainShop, "a.conf has the name shop.test")
	h.apply(Request{Remove: true})
}

func TestSecondBlockInFileOfInit(t *testing.T) {
	t.Parallel()
	h := history{t, "nginx", files{nginxMain: "http { include conf.d/*.conf; }"}}
	h.apply(api)
	h.files["/etc/nginx/conf.d/zz-api.test-80.conf"] += "server { listen 80; server_name shop.test; }\n"
	h.refuses(plainShop, "has the name shop.test")
}

// A run that was killed has left the line of its probe.
func TestProbeLineIsNoEdit(t *testing.T) {
	t.Parallel()
	for _, r := range []Request{plainShop, {Remove: true}} {
		h := history{t, "nginx", files{nginxMain: "http { include conf.d/*.conf; }"}}
		h.apply(plainShop)
		want := h.files[shopSite]
		if r.Remove {
			want = ""
		}
		h.files[shopSite] = string(withProbeLine(change{path: shopSite, next: []byte(h.files[shopSite])}))
		h.has(h.files[shopSite], "return 299")
		if h.apply(r); h.files[shopSite] != want {
			t.Errorf("%+v leaves:\n%s", r, h.files[shopSite])
		}
	}
}

func TestListenWithHostName(t *testing.T) {
	t.Parallel()
	all, _ := parseNginx("server { listen edge:81 ssl; listen edge; listen 82; listen unix:/run/a; }")
	f := facts{lookup: func(string) []netip.Addr { return []netip.Addr{netip.MustParseAddr("10.0.0.1"), netip.IPv6Loopback()} }}
	if got := fmt.Sprint(allAddresses(f.serverBlocks(all, all))); got != "[10.0.0.1:81 [::1]:81 10.0.0.1:80 [::1]:80 0.0.0.0:82]" {
		t.Errorf("got %s", got)
	}
}
