package setup

import (
	"maps"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/x/suggest"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/reconcile"
)

const webSite = "/etc/nginx/conf.d/zz-web-80.conf"

// leaks checks that the files have one leak for each text, in order.
func (h history) leaks(texts ...string) {
	h.Helper()
	cfg, err := config.Parse(ownFile, []byte(h.files[ownFile]))
	if err != nil {
		h.Fatal(err)
	}
	disk, dump := h.files.asHost()
	var got []reconcile.Leak
	if f := (facts{files: disk}); h.kind == "nginx" {
		all, _ := parseNginx(dump)
		got = f.siteLeaks(cfg.Targets[0], all)
	} else {
		got = f.frontendLeaks(cfg.Targets[0])
	}

	if len(got) != len(texts) {
		h.Fatalf("got %q, want %q", got, texts)
	}
	for i, text := range texts {
		h.has(got[i].String(), text)
	}
}

func (h history) refuses(r Request, text string) {
	h.Helper()
	if _, err := h.plan(r); err == nil || !strings.Contains(err.Error(), text) {
		h.Errorf("%+v: got %v, want %q", r, err, text)
	}
}

// withEarlierPort returns the files that "init -listen :80" of 0.10.0 has written.
func withEarlierPort(t *testing.T, kind string) history {
	h := history{t, kind, files{mainFile: debianMain, nginxMain: "http { include conf.d/*.conf; }"}}
	h.apply(Request{})
	if kind == "haproxy" {
		h.files[mainFile] = regexp.MustCompile(`.*(private_peer|claimed_proto).*\n`).ReplaceAllString(h.files[mainFile], "")
		return h
	}
	text, err := os.ReadFile("testdata/site-0.10.0.conf")
	if err != nil {
		t.Fatal(err)
	}
	h.files[webSite] = string(text)
	return h
}

func TestEarlierPortPassesHeaders(t *testing.T) {
	t.Parallel()
	for kind, path := range map[string]string{"haproxy": mainFile, "nginx": webSite} {
		for _, repair := range []Request{{}, api, {TrustedProxies: []string{"203.0.113.0/24"}}} {
			h := withEarlierPort(t, kind)
			h.leaks("run `" + suggest.Command("gossip-lbsync init", kind, "-service web -listen :80") + "`")
			h.apply(repair)
			h.leaks()
			if kind == "nginx" {
				h.has(h.files[path], "location @events", "location @websocket")
			}
			converted := maps.Clone(h.files)
			if h.apply(repair); !maps.Equal(h.files, converted) {
				t.Errorf("%s, %+v: a second run changes the files: %q", kind, repair, h.files)
			}
			if notes := h.apply(Request{Remove: true}); strings.Contains(notes, "Left") {
				t.Errorf("%s, %+v: %s", kind, repair, notes)
			}
		}

		h := withEarlierPort(t, kind)
		if notes := h.apply(Request{Remove: true}); notes != "" || strings.Contains(h.files[path], "web") {
			t.Errorf("%s: -remove leaves %q: %s", kind, h.files[path], notes)
		}
	}
}

// A second line would pass the value of a private peer, which the user has replaced.
func TestConversionKeepsHeaderOfUser(t *testing.T) {
	t.Parallel()
	for _, value := range []string{"$remote_addr", `""`} {
		h := withEarlierPort(t, "nginx")
		h.edit(webSite, "    location / {", "    proxy_set_header x-real-ip "+value+";\n    location / {")
		h.apply(Request{})
		h.leaks()
		if text := h.files[webSite]; strings.Count(strings.ToLower(text), "proxy_set_header x-real-ip") != 1 {
			t.Errorf("got:\n%s", text)
		}
	}
}

func TestEarlierBarePort(t *testing.T) {
	t.Parallel()
	const bare = "    bind :80\n    bind :::80 v6only\n"
	for _, mode := range []string{modeTCP, modeGRPC} {
		for listen, want := range map[string]string{
			":80":          bare,
			anywhere:       "    bind 0.0.0.0:80\n    bind :::80 v6only\n",
			"10.0.0.5:80":  "    bind 10.0.0.5:80\n",
			"[fd00::5]:80": "    bind fd00::5:80\n",
		} {
			h := history{t, "haproxy", files{mainFile: debianMain}}
			h.apply(Request{Mode: mode, Listen: anywhere})
			h.edit(mainFile, "    bind 0.0.0.0:80\n", bare)
			h.leaks("-service web` with -listen IP:80 with a private or floating address, or -listen 0.0.0.0:80")

			wantText := strings.Replace(h.files[mainFile], bare, want, 1)
			if h.apply(Request{Mode: mode, Listen: listen}); h.files[mainFile] != wantText {
				t.Errorf("-listen %s writes:\n%s", listen, h.files[mainFile])
			}
			if want != bare {
				h.leaks()
			}
			if h.apply(Request{Listen: listen, Remove: true}); h.files[mainFile] != debianMain {
				t.Errorf("-listen %s, after -remove:\n%s", listen, h.files[mainFile])
			}
		}
	}
}
