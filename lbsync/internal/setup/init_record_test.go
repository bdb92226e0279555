package setup

import (
	"encoding/json"
	"errors"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/x/format"
)

const (
	haproxyRecord = "/etc/haproxy/.lbsync.cfg.init"
	nginxRecord   = "/etc/nginx/conf.d/.lbsync.conf.init"
	shopSite      = "/etc/nginx/conf.d/zz-shop.test-80.conf"
)

// balancer has what the tests of the record need to know of HAProxy or nginx.
type balancer struct {
	kind, record string
	path         string // of the frontend or site of shop.test
	line         string // one that init writes there
	oldLine      string // the same in an imagined earlier form
	mine         string // one of the user
}

func forEachBalancer(t *testing.T, test func(history, balancer)) {
	t.Parallel()
	for _, b := range []balancer{
		{"haproxy", haproxyRecord, mainFile, "option forwardfor if-none", "option forwardfor", "maxconn 9"},
		{"nginx", nginxRecord, shopSite, "proxy_next_upstream_tries 3;", "proxy_next_upstream_tries 9;", "deny 192.0.2.1;"},
	} {
		t.Run(b.kind, func(t *testing.T) {
			test(history{t, b.kind, files{mainFile: debianMain, nginxMain: "http { include conf.d/*.conf; }"}}, b)
		})
	}
}

var plainShop = Request{Hosts: shop.Hosts}

// rewrite replaces a text in the files and in the record, as if a version with that text had run.
func (h history) rewrite(old, next string, paths ...string) {
	h.Helper()
	for _, path := range paths {
		h.has(h.files[path], old)
		h.files[path] = strings.ReplaceAll(h.files[path], old, next)
	}
}

// addLine adds a line of the user to the frontend or site.
func (h history) addLine(b balancer) {
	h.Helper()
	place := map[string]string{"haproxy": "    mode http\n    bind", "nginx": "    location / {"}[h.kind]
	h.edit(b.path, place, "    "+b.mine+"\n"+place)
}

func (h history) lacks(text, part string) {
	h.Helper()
	if strings.Contains(text, part) {
		h.Errorf("%q is in:\n%s", part, text)
	}
}

func (h history) equals(want files) {
	h.Helper()
	for path := range h.files.with(want) {
		if h.files[path] != want[path] {
			h.Errorf("%s is:\n%s\nwant:\n%s", path, h.files[path], want[path])
		}
	}
}

func TestRepeatedInitRenewsARecordedForm(t *testing.T) {
	forEachBalancer(t, func(h history, b balancer) {
		h.apply(plainShop)
		h.addLine(b)
		want := maps.Clone(h.files)

		h.rewrite(b.line, b.oldLine, b.path, b.record)
		h.apply(plainShop)
		h.equals(want)
	})
}

func TestRepeatedInitRenewsAPortWithoutNames(t *testing.T) {
	forEachBalancer(t, func(h history, b balancer) {
		h.apply(Request{TrustedProxies: []string{"::1"}})
		want := maps.Clone(h.files)

		h.rewrite(b.line, b.oldLine, strings.Replace(b.path, "shop.test", "web", 1), b.record)
		h.apply(Request{})
		h.equals(want)
	})
}

func TestRemovalKnowsRecordedForms(t *testing.T) {
	forEachBalancer(t, func(h history, b balancer) {
		h.apply(plainShop)
		h.rewrite(b.line, b.oldLine, b.path, b.record)
		h.rewrite("55s", "54s", ownFile, b.record)
		if h.kind == "haproxy" {
			h.rewrite("retries 3", "retries 4", ownFile, b.record)
			h.rewrite("retries 0", "retries 1", mainFile, b.record)
		} else {
			h.rewrite("keepalive = 16", "keepalive = 8", ownFile, b.record)
		}

		notes := h.apply(Request{Remove: true})
		if notes != "" || h.files[mainFile] != debianMain || h.files[shopSite]+h.files[b.record] != "" {
			h.Errorf("%s\n%q", notes, h.files)
		}
		h.lacks(h.files[ownFile], "web")
	})
}

// The record may be lost, or belong to another text than the file has.
func TestOutdatedRecordLosesNoLine(t *testing.T) {
	forEachBalancer(t, func(h history, b balancer) {
		h.apply(plainShop)
		first := h.files[b.record]
		h.apply(Request{Hosts: []string{"www.test"}, TrustedProxies: []string{"::1"}})
		h.addLine(b)
		want := maps.Clone(h.files)

		for name, record := range map[string]string{
			"lost":               "",
			"cut":                first[:len(first)/2],
			"zeroed":             "\x00\x00",
			"without texts":      `{"format": 1, "texts": null}`,
			"invalid options":    strings.ReplaceAll(first, "0.0.0.0:80", "nowhere"),
			"fewer options":      first,
			"earlier form":       strings.ReplaceAll(want[b.record], b.line, b.oldLine),
			"earlier and fewer":  strings.ReplaceAll(first, b.line, b.oldLine),
			"text of no section": strings.NewReplacer(`\nfrontend `, `\n# `, `server {`, `other {`).Replace(first),
		} {
			h.Run(name, func(t *testing.T) {
				h := history{t, h.kind, want.with(files{b.record: record})}
				h.apply(plainShop)
				h.lacks(h.files[b.record], b.mine)
				h.has(h.files[b.record], "www.test", "::1/128")
				h.files[b.record] = want[b.record]
				h.equals(want)
			})
		}
	})
}

// A tool has put back the file from before the second name, with a line of its own.
func TestReplacedFileLosesNoLine(t *testing.T) {
	t.Parallel()
	h := history{t, "haproxy", files{mainFile: debianMain}}
	h.apply(plainShop)
	h.edit(mainFile, "    option forwardfor", "    maxconn 9\n    option forwardfor")
	template := h.files[mainFile]
	h.apply(api)
	want := maps.Clone(h.files)

	h.files[mainFile] = template
	h.apply(plainShop)
	h.lacks(h.files[mainFile], "api.test")
	h.apply(api)
	h.equals(want)
}

// The manual ends the trust in a network by an edit. The record must not bring it back.
func TestEditedOptionWinsOverTheRecord(t *testing.T) {
	forEachBalancer(t, func(h history, b balancer) {
		const revoked = "192.0.2.0/24"
		h.apply(Request{Hosts: shop.Hosts, TrustedProxies: []string{"::1", revoked}})
		h.rewrite(b.line, b.oldLine, b.path, b.record)
		for path, text := range h.files {
			if path != b.record {
				lines := slices.DeleteFunc(linesOf(text), func(line string) bool { return strings.Contains(line, revoked) })
				h.files[path] = strings.Join(lines, "")
			}
		}

		h.apply(api)
		for _, text := range h.files {
			h.lacks(text, revoked)
		}
		h.has(h.files[b.path], "::1/128", b.line)
	})
}

func TestDeletedLineStaysDeleted(t *testing.T) {
	forEachBalancer(t, func(h history, b balancer) {
		h.apply(plainShop)
		h.edit(b.path, "    "+b.line+"\n", "")
		h.apply(plainShop)
		h.apply(api)
		h.lacks(h.files[b.path], b.line)
	})
}

// An option needs no reader: one that no line shows survives edits of the others.
func TestRecordKeepsOptionsWithoutALine(t *testing.T) {
	t.Parallel()
	h := history{t, "haproxy", files{mainFile: debianMain + "\toption httplog\n"}}
	h.apply(plainShop)
	h.lacks(h.files[mainFile], "tcplog")
	h.edit(mainFile, "bind :80\n", "bind :80\n    bind :81\n")
	h.apply(api)
	h.has(h.files[haproxyRecord], `"tcplog": true`, "0.0.0.0:81")
}

func TestRecordOfLaterVersion(t *testing.T) {
	forEachBalancer(t, func(h history, b balancer) {
		h.apply(plainShop)
		h.rewrite(b.line, b.oldLine, b.path, b.record)
		h.rewrite(`"form": 1`, `"form": 1000`, b.record)
		want := maps.Clone(h.files)
		h.apply(plainShop)
		h.equals(want)

		h.edit(b.record, `"format": 1`, `"format": 2`)
		for _, r := range []Request{plainShop, {Remove: true}} {
			_, err := h.plan(r)
			if _, ok := errors.AsType[*format.NewerError](err); !ok {
				h.Errorf("%+v: got %v", r, err)
			}
		}
	})
}

// The frontends in testdata are those of 0.11.0. None of their lines counts as an edit.
func TestFrontendsWithoutRecord(t *testing.T) {
	t.Parallel()
	const certs = "/etc/haproxy/lbsync-certs/"
	text, err := os.ReadFile("testdata/frontends-0.11.0.cfg")
	if err != nil {
		t.Fatal(err)
	}
	disk, _ := files{certs + "http-81.list": certs + "a.pem shop.test\n" + certs + "b.pem *.example.com example.com\n"}.asHost()
	main := change{next: text}

	all := facts{files: disk}.frontends(main, initRecord{})
	if len(all) != strings.Count(string(text), "\nfrontend ") {
		t.Fatalf("found %d frontends", len(all))
	}
	for _, fe := range all {
		section := strings.Join(main.lines()[fe.span.from:fe.span.to], "")
		if fe.unrecordedText() != section || fe.base(main) != section {
			t.Errorf("got:\n%s\nwant:\n%s", fe.unrecordedText(), section)
		}
		if currentForm == 1 && fe.text() != section {
			t.Errorf("raise currentForm for the new text:\n%s", fe.text())
		}
	}
}

// testdata/record-1.json is stored data. Each of its options must give its text again.
func TestStoredRecord(t *testing.T) {
	t.Parallel()
	data, err := os.ReadFile("testdata/record-1.json")
	if err != nil {
		t.Fatal(err)
	}
	var rec initRecord
	if err := json.Unmarshal(data, &rec); err != nil {
		t.Fatal(err)
	}

	kinds := map[string]bool{}
	for key, w := range rec.Texts {
		kind, name, _ := strings.Cut(key, " ")
		kinds[kind] = true
		fe := frontend{name: name}
		s := site{file: change{path: name}, certbot: certbotPort}
		switch {
		case kind == "frontend" && (!fe.options().set(w.Options) || fe.unrecordedText() != w.Text):
			t.Errorf("%s gives:\n%s", key, fe.unrecordedText())
		case kind == "site" && (!s.options().set(w.Options) || s.unrecordedText() != w.Text):
			t.Errorf("%s gives:\n%s", key, s.unrecordedText())
		}
	}
	if len(kinds) != 5 {
		t.Errorf("the record has only %v", kinds)
	}
}
