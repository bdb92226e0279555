package setup

import (
	"net/netip"
	"os"
	"regexp"
	"strings"
	"testing"
)

func TestBypass(t *testing.T) {
	t.Parallel()
	const (
		inServer, inRoot = "    location / {", "        proxy_pass"
		user             = "proxy_set_header X-User $remote_user;"
		other            = "location /api { proxy_pass http://web; }"
	)
	for _, c := range []struct {
		layout      layout
		place, line string
		want        string
	}{
		{oneLocation, inRoot, user, ""},
		{oneLocation, inRoot, "include snippets/user.conf;", ""},
		{oneLocation, inRoot, other, ""},
		{oneLocation, inServer, "deny all; location /files { root /srv; }", ""},
		{oneLocation, inServer, "location /auth { internal; proxy_pass http://web; }", ""},
		{oneLocation, inServer, "location /api { include snippets/proxy.conf; proxy_pass http://web; }", ""},
		{oneLocation, inServer, user, "ignores the server block's proxy_set_header for x-user"},
		{oneLocation, inServer, other, "`location /api` passes the forwarding headers of any client"},
		{oneLocation, inRoot, "location /a { " + user + " proxy_pass http://web; }", "`location /a` passes"},

		{lateJumps, inServer, user + other, ""},
		{lateJumps, inRoot, "deny all; client_max_body_size 9m;", ""},
		{lateJumps, inRoot, user, "bypasses your proxy_set_header"},
		{lateJumps, inRoot, "include snippets/user.conf;", "bypasses your proxy_set_header"},
		{lateJumps, inRoot, "proxy_hide_header X-Secret;", "bypasses your proxy_hide_header"},
		{lateJumps, inRoot, "proxy_pass http://web/public/; #", "bypasses your proxy_pass"},
		{lateJumps, inServer, "location /api { " + user + " proxy_pass http://web; }", "`location /api` passes"},

		{earlyJumps, inServer, "deny all;", ""},
		{earlyJumps, inRoot, "deny all;", "bypasses your deny"},
	} {
		h := history{t, "nginx", files{
			nginxMain:                        "http { include conf.d/*.conf; }",
			"/etc/nginx/snippets/user.conf":  user,
			"/etc/nginx/snippets/proxy.conf": "proxy_set_header X-Forwarded-For $lbsync_for;",
		}}
		h.apply(Request{})
		h.files[webSite] = site{
			route:  route{backend: "web"},
			plain:  []netip.AddrPort{netip.MustParseAddrPort(anywhere)},
			layout: c.layout,
		}.text()
		h.edit(webSite, c.place, c.line+"\n"+c.place)

		if c.want != "" {
			h.leaks(c.want)
			h.refuses(shop, c.want)
			h.refuses(Request{TrustedProxies: []string{"::1"}}, c.want)
			h.apply(Request{Remove: true})
			continue
		}
		h.leaks()
		h.apply(shop)
		h.leaks()
		h.has(h.files["/etc/nginx/conf.d/zz-shop.test-80.conf"], c.line)
	}
}

// The streams of a service may depend on the locations that it has.
func TestNameKeepsLocationsOfItsService(t *testing.T) {
	t.Parallel()
	h := withEarlierPort(t, "nginx")
	h.apply(shop)
	h.apply(api)
	h.has(h.files["/etc/nginx/conf.d/zz-shop.test-80.conf"], "location @events", "location @websocket")
	if text := h.files["/etc/nginx/conf.d/zz-api.test-80.conf"]; strings.Contains(text, "location @") {
		t.Errorf("a new service gets:\n%s", text)
	}
}

// TestConversionToOneLocation runs the steps of the manual.
func TestConversionToOneLocation(t *testing.T) {
	t.Parallel()
	const user = "        proxy_set_header X-User $remote_user;\n"
	h := withEarlierPort(t, "nginx")
	h.edit(webSite, "        proxy_pass", user+"        proxy_pass")
	h.leaks("convert the site to one location", "forge X-Forwarded-For")
	h.refuses(Request{}, "convert the site to one location")

	page, _ := os.ReadFile("../../../docs/reference/lbsync/nginx.md")
	h.has(string(page), pingsLine+"\nlocation / {\n")
	headers := regexp.MustCompile(`(?m)^    proxy_set_header.*\n`)
	text := h.files[webSite]
	head := pingsLine + "\nlocation / {\n" + strings.Join(headers.FindAllString(text, -1), "")
	text = regexp.MustCompile(`(?m)^ *location / .*\n`).ReplaceAllLiteralString(headers.ReplaceAllString(text, ""), head)
	h.files[webSite] = regexp.MustCompile(`.*(\$lbsync_stream|@events|@websocket|# Add settings).*\n`).ReplaceAllString(text, "")

	h.apply(Request{})
	h.leaks()
	h.apply(shop)
	h.leaks()
	h.has(h.files[webSite], user)
	h.edit(webSite, user, "")
	if h.apply(Request{Remove: true}); strings.Contains(h.files[webSite], "proxy_pass http://web") {
		t.Errorf("init does not take the site for its own:\n%s", h.files[webSite])
	}
}
