package setup

import (
	"strings"
	"testing"
)

func TestCacheKey(t *testing.T) {
	t.Parallel()
	const cache, key, ofInit = "proxy_cache pages;", "proxy_cache_key $uri;", `proxy_cache_key "$scheme $host `
	for name, c := range map[string]struct {
		http, server string
		want         bool
	}{
		"no cache":                 {},
		"in http":                  {http: cache, want: true},
		"in an included file":      {http: "include snippets/cache.conf;", want: true},
		"in the site":              {server: cache, want: true},
		"in a location":            {server: "location /a { " + cache + " }", want: true},
		"in another site":          {http: "server { listen 81; " + cache + " }"},
		"off in the site":          {http: cache, server: "proxy_cache off;"},
		"key in http":              {http: cache + key},
		"key in the site":          {http: cache, server: key},
		"key in the site's file":   {http: cache, server: "include snippets/key.conf;"},
		"key only in another site": {http: cache + "server { listen 81; include snippets/key.conf; }", want: true},
	} {
		t.Run(name, func(t *testing.T) {
			h := history{t, "nginx", files{
				nginxMain:                        "http { include conf.d/*.conf; }",
				"/etc/nginx/snippets/cache.conf": cache,
				"/etc/nginx/snippets/key.conf":   key,
			}}
			h.apply(Request{})
			h.edit(nginxMain, "http { ", "http { "+c.http+" ")
			h.edit(webSite, "    location / {", c.server+"\n    location / {")
			if c.want {
				h.leaks("-service web -listen :80`")
			} else {
				h.leaks()
			}

			for _, r := range []Request{{}, {Hosts: shop.Hosts}, {}} {
				h.apply(r)
				h.leaks()
			}
			for _, path := range []string{webSite, "/etc/nginx/conf.d/zz-shop.test-80.conf"} {
				if n := strings.Count(h.files[path], ofInit); (n == 1) != c.want || n > 1 {
					t.Errorf("got:\n%s", h.files[path])
				}
			}
		})
	}
}

// The key of init would override one that the user sets later. It is no edit, even without the record.
func TestCacheKeyGivesWay(t *testing.T) {
	t.Parallel()
	h := history{t, "nginx", files{nginxMain: "http { proxy_cache pages; include conf.d/*.conf; }"}}
	h.apply(Request{TrustedProxies: []string{"::1"}})
	h.has(h.files[webSite], "proxy_cache_key")

	delete(h.files, "/etc/nginx/conf.d/.lbsync.conf.init")
	h.edit(nginxMain, "http { ", "http { proxy_cache_key $uri; ")
	if h.apply(Request{}); strings.Contains(h.files[webSite], "proxy_cache_key") {
		t.Errorf("got:\n%s", h.files[webSite])
	}
}

func TestCacheOfNamedSites(t *testing.T) {
	t.Parallel()
	h := history{t, "nginx", files{nginxMain: "http { include conf.d/*.conf; }"}}
	h.apply(api)
	h.apply(Request{Hosts: []string{"shop.test", "www.test"}})
	h.edit(nginxMain, "http { ", "http { proxy_cache pages; ")
	h.leaks("-host shop.test`", "-host www.test`")
	h.apply(Request{Hosts: shop.Hosts})
	h.leaks()
}
