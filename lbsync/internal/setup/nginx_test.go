package setup

import (
	"strings"
	"testing"
)

func TestPlanNginx(t *testing.T) {
	t.Parallel()
	const site = "/etc/nginx/conf.d/zz-web-80.conf"
	both := files{site: "    listen 80;\n    listen [::]:80;\n    server_name \"\" ~^;"}
	const statusSite = "/etc/nginx/conf.d/status.conf"
	status := files{statusSite: "server { listen 127.0.0.1:80; listen [::1]:80; location / { stub_status; } }"}
	other := func(lines string) files { return files{"/etc/nginx/conf.d/other.conf": "server { " + lines + " }"} }
	for _, c := range []planCase{
		{name: "Debian", want: both.with(files{ownFile: `reload { pid_file = "/run/nginx.pid" }`})},
		{name: "after all other sites", files: files{nginxMain: "http { include conf.d/*.conf; include /etc/nginx/sites-enabled/*; }"},
			want: files{"/etc/nginx/sites-enabled/zz-web-80.conf": "proxy_pass http://web;", ownFile: "/etc/nginx/conf.d/lbsync.conf"}},
		{name: "free port", request: Request{Listen: ":81"}, want: files{"/etc/nginx/conf.d/zz-web-81.conf": "listen 81;\n    listen [::]:81;\n    server_name"}},
		{name: "without IPv6", noIPv6: true, request: Request{Listen: ":81"}, want: files{"/etc/nginx/conf.d/zz-web-81.conf": "listen 81;\n    server_name"}},
		{name: "other site only on IPv4", files: files{nginxSite: "server { listen 80; }"}, request: Request{TakeOver: true}, want: files{site: "listen 80;\n    server_name"}},
		{name: "other site only on IPv6", files: files{nginxSite: "server { listen [::]:80; }"}, refusal: "-take-over"},
		{name: "default site with content", files: files{"/var/www/html/shop.html": ""}, refusal: "a site in " + nginxSite + " uses port 80 already; choose another -listen. With -take-over"},
		{name: "edited default site", files: files{nginxSite: strings.Replace(welcome, "try_files", "fastcgi_pass", 1)}, refusal: "-take-over"},
		{name: "-take-over", files: files{"/var/www/html/shop.html": ""}, request: Request{TakeOver: true}, want: both},
		{name: "RHEL", files: files{nginxSite: "", nginxMain: "http { include conf.d/*.conf; server { listen 80; listen [::]:80; server_name _; include default.d/*.conf; } }"},
			request: Request{TakeOver: true}, want: both},
		{name: "site without listen", files: files{nginxSite: `server { return 200 "a;}#"; }`}, refusal: "uses port 80"},
		{name: "part of a wildcard", request: Request{Listen: "10.0.0.1:80", TakeOver: true}, refusal: "uses port 80"},
		{name: "TLS", files: files{nginxSite: "server { listen 443 ssl; }"}, request: Request{Listen: ":443", TakeOver: true}, refusal: "uses port 443"},
		{name: "TLS on another port", files: files{nginxSite: "server { listen *:80; listen 443 ssl; }"}, request: Request{TakeOver: true}, want: files{site: "listen 80;"}},
		{name: "port of another service", files: files{nginxSite: `server { listen 80; server_name "" ~^; }`}, request: Request{TakeOver: true}, refusal: "uses port 80"},
		{name: "name of an upstream", files: files{nginxSite: "upstream Web { server a; }"}, refusal: "choose another with -name"},
		{name: "name of a host", files: files{nginxSite: "server { listen 81; location / { proxy_pass http://web:90/${x}; } }"}, refusal: "choose another with -name"},
		{name: "name of a file", files: files{site: "# mine"}, want: files{"/etc/nginx/conf.d/zz-web-80-2.conf": "proxy_pass http://web;"}},
		{name: "without conf.d", files: files{nginxMain: "http {}"}, refusal: "nginx does not read /etc/nginx/conf.d/lbsync.conf"},
		{name: "name beside a site", request: shop, files: files{"/var/www/html/shop.html": ""}, want: files{"/etc/nginx/conf.d/zz-shop.test-80.conf": "listen [::]:443 ssl http2;", "/etc/nginx/conf.d/zz-unknown-names-80.conf": "server {\n    listen 443"}},
		{name: "name beside HTTPS", request: shop, files: files{nginxSite: "server { listen 443 ssl default_server; }"}, want: files{"/etc/nginx/conf.d/zz-shop.test-80.conf": "listen 443 ssl;\n    server_name"}},
		{name: "HTTP/2 of 1.25.0", request: shop, version: "nginx version: nginx/1.25.0", want: files{"/etc/nginx/conf.d/zz-shop.test-80.conf": "443 ssl http2;\n    server_name"}},
		{name: "HTTP/2 of 1.26", request: shop, version: "nginx version: nginx/1.26.3 (Ubuntu)", want: files{"/etc/nginx/conf.d/zz-shop.test-80.conf": "443 ssl;\n    http2 on;"}},
		{name: "timeout and buffers for all sites", files: files{nginxMain: "http { proxy_read_timeout 5m; include conf.d/*.conf; }", "/etc/nginx/conf.d/own.conf": "proxy_buffer_size 64k;"},
			want: files{site: "tries 3;\n    location / {"}},
		{name: "buffers of another site", files: files{nginxSite: "server { listen 81; proxy_buffer_size 8k; }"}, want: files{site: largeHeadersLine}},
		{name: "name of another site", request: shop, files: files{nginxSite: "server { server_name Shop.test; }"}, refusal: "has the name shop.test already"},
		{name: "name with its subdomains", request: shop, files: other("server_name .shop.test;"), refusal: "has the name shop.test already"},
		{name: "name in an included file", request: shop, refusal: "has the name shop.test already",
			files: other("include names;").with(files{"/etc/nginx/names": "server_name shop.test;"})},
		{name: "name of this host", request: shop, refusal: "has the name shop.test already",
			files: other("server_name $hostname;").with(files{"/proc/sys/kernel/hostname": "shop.test\n"})},
		{name: "address in an included file", refusal: "-take-over", files: other("include ports;").with(files{"/etc/nginx/ports": "listen 80;"})},
		{name: "name within wildcards", request: plainShop, files: other("server_name .test *.shop.test shop.* ~shop;"), want: files{shopSite: ""}},
		{name: "name on another port", request: plainShop, files: other("listen 81; server_name .shop.test;"), want: files{shopSite: ""}},
		{name: "name before the default site", request: shop, files: files{nginxSite: "server { listen 80; }"}, refusal: "add default_server"},
		{name: "name beside a status page", request: plainShop, files: status, want: files{shopSite: "listen 80;\n    listen [::]:80;"}},
		{name: "all names beside a status page", files: status, want: both},
		{name: "port of only a status page", request: plainShop, files: status.with(files{nginxSite: ""}), refusal: "stop nginx"},
		{name: "port of a stopped status page", request: plainShop, files: status.with(files{nginxSite: ""}), stopped: true, want: files{shopSite: "listen 80;"}},
		{name: "address of a status page", request: Request{Listen: "127.0.0.1:80"}, files: status.with(files{nginxSite: ""}), refusal: "-take-over"},
		{name: "name beside a private site", request: plainShop, files: files{statusSite: "server { listen 10.0.0.1:80; }"}, refusal: "on another address"},
		{name: "plain HTTP on 443", request: shop, files: files{nginxSite: "server { listen 443; }"}, refusal: "another protocol"},
		{name: "-dir", files: files{nginxMain: "http { include http.d/*.conf; }"}, request: Request{Dir: "/etc/nginx/http.d"}, want: files{"/etc/nginx/http.d/zz-web-80.conf": "", ownFile: "/etc/nginx/http.d/lbsync.conf"}},
		{name: "beside HAProxy", files: files{ownFile: byHand}, want: both.with(files{ownFile: "}\n\ntarget \"nginx\" \"edge\" {"})},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			c.request.Kind, c.unit = "nginx", nginxUnit
			c.check(t, files{nginxMain: "http { include conf.d/*.conf; }", nginxSite: welcome, "/var/www/html/index.nginx-debian.html": ""})
		})
	}
}
