package setup

import (
	"strings"
	"testing"
)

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
	h.write(p)
	if h.kind == "nginx" && !r.Remove {
		h.files[p.generated.path] = "# gossip-lbsync\n"
		for _, u := range p.target.Nginx.Upstreams {
			h.files[p.generated.path] += "\nupstream " + u.Name + " {}\n"
		}
	}
	return strings.Join(p.notes, "\n")
}

func (h history) write(p *plan) {
	for _, c := range append(p.changes(), change{path: p.written.path, next: p.written.content()}) {
		if h.files[c.path] = string(c.next); c.next == nil {
			delete(h.files, c.path)
		}
	}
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

// A name or a trusted proxy ends the passing of headers, and no later command brings it back.
func TestPassingHeadersEnds(t *testing.T) {
	t.Parallel()
	const siteFile = "/etc/nginx/conf.d/zz-web-80.conf"
	for kind, c := range map[string]struct{ path, passing, protection string }{
		"haproxy": {mainFile, "req.fhdr(x-forwarded-for,-1)", "x.real.ip)$' -m reg"},
		"nginx":   {siteFile, "if ($http_x_forwarded_proto)", "set $lbsync_for $remote_addr;\n"},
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
			if strings.Contains(h.files[c.path], c.passing) || strings.Contains(h.files[c.path], "private") {
				t.Errorf("headers still pass after %+v:\n%s", r, h.files[c.path])
			}
		}
	}
}
