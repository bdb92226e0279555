package setup

import "testing"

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
