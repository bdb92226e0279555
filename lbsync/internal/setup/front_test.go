package setup

import (
	"context"
	"maps"
	"net/netip"
	"os"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/gossip/gossip/lbsync/internal/lbtest"
)

func TestCheckRefuses(t *testing.T) {
	t.Parallel()
	cases := map[string][]Request{
		"-cert requires -host": {{Cert: "a"}},
		"-cert-key requires":   {{CertKey: "a"}},
		"want http or tcp":     {{Mode: "udp"}},
		"require HTTP":         {{Mode: modeTCP, Hosts: shop.Hosts}},
		"systemd cleans":       {{Hosts: shop.Hosts, Cert: "/tmp/a"}, {Hosts: shop.Hosts, Cert: "/a", CertKey: "/var/tmp/a"}},
		"omit these two":       {{Remove: true, Hosts: shop.Hosts, Cert: "a"}},
		"-trusted-proxy is":    {{TrustedProxies: []string{"10.0.0.0/33"}}, {TrustedProxies: []string{"10.0.0.1 x"}}},
	}
	for _, name := range []string{"a b", `a"`, "a'", "a\nb", "a\n", "$a"} {
		cases["rename it"] = append(cases["rename it"], Request{Hosts: shop.Hosts, Cert: name})
		cases["-host is"] = append(cases["-host is"], Request{Hosts: []string{name}})
	}
	for _, name := range []string{"", "-i", "*.a", "a:80", "https://a", "a,b", "a;", "a..b", "bücher"} {
		cases["-host is"] = append(cases["-host is"], Request{Hosts: []string{name}})
	}
	for want, requests := range cases {
		for _, r := range requests {
			r.Kind, r.Service, r.Listen = "haproxy", "web", ":80"
			if err := r.Check(); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%+v: got %v, want %q", r, err, want)
			}
		}
	}
}

func TestCertificateRefusals(t *testing.T) {
	t.Parallel()
	now := time.Now()
	pair := func(life time.Duration, name string) string {
		cert, key := lbtest.Certificate(t, nil, now.Add(life), name)
		return cert + key
	}
	cert, key := lbtest.Certificate(t, nil, now.Add(time.Hour), "shop.test")
	for want, text := range map[string]string{
		"expired at":              pair(-time.Hour, "shop.test"),
		"not valid before":        pair(48*time.Hour, "shop.test"),
		"not valid for shop.test": pair(time.Hour, "*.shop.test"),
		"does not fit":            cert + pair(time.Hour, "shop.test"),
		"has no certificate":      key,
		"has no private key":      cert,
		"has a passphrase":        cert + strings.ReplaceAll(key, "PRIVATE", "ENCRYPTED PRIVATE"),
		"damaged PEM block":       strings.TrimSpace(cert) + key,
		"at most 1 MiB":           strings.Repeat("\n", maxPEMSize+1),
		"cannot read":             "",
	} {
		disk := fstest.MapFS{}
		if text != "" {
			disk[inFS(shop.Cert)] = &fstest.MapFile{Data: []byte(text)}
		}
		if _, _, err := (facts{Request: shop, files: disk}).readCertificate(now); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestNoteRenewal(t *testing.T) {
	t.Parallel()
	for settings, want := range map[string]int{"standalone": 1, "standalone\nhttp01_port = 4020": 1, "webroot": 1, "standalone\nhttp01_port = 402": 0, "dns-route53": 0} {
		var p plan
		p.noteRenewal(facts{certbotPort: certbotPort, cert: keyPair{chain: "/le/live/shop/fullchain.pem"},
			files: fstest.MapFS{"le/renewal/shop.conf": {Data: []byte("[renewalparams]\nauthenticator = " + settings + "\n")}}})
		if len(p.notes) != want {
			t.Errorf("%q: got %q", settings, p.notes)
		}
	}
}

// history applies plans to files.
type history struct {
	*testing.T
	kind  string
	files files
}

func (h history) plan(r Request) (*plan, error) {
	r.Kind = h.kind
	return planCase{request: r, stopped: true, unit: map[string]string{"haproxy": debianUnit, "nginx": nginxUnit}[h.kind]}.plan(h.T, h.files)
}

// apply returns the notes.
func (h history) apply(r Request) string {
	h.Helper()
	p, err := h.plan(r)
	if err != nil {
		h.Fatal(err)
	}
	for _, c := range p.changes() {
		if h.files[c.path] = string(c.next); c.next == nil {
			delete(h.files, c.path)
		}
	}
	if h.kind == "nginx" && !r.Remove {
		h.files[p.generated.path] = "# gossip-lbsync\n"
		for _, u := range p.target.Nginx.Upstreams {
			h.files[p.generated.path] += "\nupstream " + u.Name + " {}\n"
		}
	}
	return strings.Join(p.notes, "\n")
}

func (h history) has(text string, parts ...string) {
	h.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			h.Errorf("%q is not in:\n%s", part, text)
		}
	}
}

func (h history) edit(path, old, next string) {
	h.Helper()
	h.has(h.files[path], old)
	h.files[path] = strings.Replace(h.files[path], old, next, 1)
}

var api = Request{Service: "api", Hosts: []string{"api.test"}}

func TestEarlierFrontend(t *testing.T) {
	t.Parallel()
	const written = debianMain + "\n# Added by gossip-lbsync init.\nfrontend web-80\n    mode http\n    bind :80\n    bind :::80 v6only\n    default_backend web\n"
	block := earlierBackendBlock(Request{Name: "web", Service: "web"}, []string{"default-server port 0"})
	start := setUpByHand.with(files{mainFile: written, ownFile: strings.Replace(byHand, "  backend \"web\" { service = \"web\" }\n", block, 1)})
	h := history{t, "haproxy", maps.Clone(start)}
	if h.apply(Request{}); !maps.Equal(h.files, start) {
		t.Errorf("the old command changes the files: %q", h.files)
	}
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

func TestEditedSite(t *testing.T) {
	t.Parallel()
	const path, mine = "/etc/nginx/conf.d/zz-shop.test-80.conf", "    location /files {\n        root /srv;\n    }\n"
	h := history{t, "nginx", files{nginxMain: "http { include conf.d/*.conf; }"}}
	h.apply(Request{Hosts: shop.Hosts})
	h.edit(path, "    location / {", mine+"    location / {")
	h.apply(shop)
	h.apply(Request{Service: "api", TrustedProxies: []string{"::1"}})
	h.has(h.apply(Request{Remove: true}), "Left "+path, "root /srv;")
	h.has(h.files[path], mine+"    location / {\n        if ($lbsync_proto", "::1/128 1;\n}\nserver {")
	h.has(h.files[ownFile], `upstream "web"`)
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
		if h.apply(Request{}); h.files[path] != text {
			t.Errorf("the old command writes:\n%s", h.files[path])
		}
		if h.apply(api); h.files[path] != want {
			t.Errorf("-host writes:\n%s", h.files[path])
		}
		h.has(h.files["/etc/nginx/conf.d/zz-api.test-80.conf"], "listen 80;\n    server_name api.test;")
	}
}

// A name or a trusted proxy ends the passing of headers, and no later command brings it back.
func TestPassingHeadersEnds(t *testing.T) {
	t.Parallel()
	const siteFile = "/etc/nginx/conf.d/zz-web-80.conf"
	for kind, c := range map[string]struct{ path, passing, protection string }{
		"haproxy": {mainFile, "req.fhdr(x-forwarded-for,-1)", "|x.real.ip"},
		"nginx":   {siteFile, "if ($http_x_forwarded_proto)", "proxy_set_header X-Real-IP"},
	} {
		for _, r := range []Request{api, shop, {TrustedProxies: []string{"::1"}}} {
			h := history{t, kind, files{mainFile: debianMain, nginxMain: "http { include conf.d/*.conf; }"}}
			h.apply(Request{})
			h.edit(c.path, c.passing, "edited")
			if _, err := h.plan(r); err == nil || !strings.Contains(err.Error(), "that line was edited") {
				t.Errorf("%s, %+v: got %v", kind, r, err)
			}
			h.edit(c.path, "edited", c.passing)
			notes := h.apply(r)
			h.has(notes, "web now gets X-Forwarded-For")
			if strings.Contains(notes, "web can redirect for ever") != (len(r.TrustedProxies) == 0) {
				t.Errorf("%s, %+v: want the warning only without a trusted proxy, got %q", kind, r, notes)
			}
			if len(r.Hosts) > 0 {
				h.apply(Request{Service: r.Service, Hosts: r.Hosts, Remove: true})
			}
			h.apply(Request{})
			h.has(h.files[c.path], frontMark, c.protection)
			if strings.Contains(h.files[c.path], c.passing) {
				t.Errorf("headers still pass after %+v:\n%s", r, h.files[c.path])
			}
		}
	}
}

func TestLastRemovalStopsDaemon(t *testing.T) {
	t.Parallel()
	h := history{t, "haproxy", files{mainFile: debianMain}}
	h.apply(api)
	p, err := h.plan(Request{Service: "api", Remove: true})
	if err != nil || string(p.daemonConfig.next) != "source \"gossip\" {}\n" {
		t.Fatalf("got %+v, %v", p, err)
	}
	p.daemonConfig.path = lbtest.Write(t, t.TempDir(), "lbsync.hcl", string(p.daemonConfig.old))
	var verbs []string
	r := run{plan: p, facts: facts{files: os.DirFS("/")}, daemonRuns: true, daemonUnit: unit{found: true, pid: 7}}
	r.Systemctl = func(_ context.Context, args ...string) (string, error) {
		verbs = append(verbs, args[0])
		return "", nil
	}
	if err := r.releaseBackend(t.Context()); err != nil {
		t.Fatal(err)
	}
	h.has(r.rollBack(context.Canceled).Error(), "all changes are undone")
	h.has(strings.Join(verbs, " "), "disable stop start enable")
}
