package setup

import (
	"maps"
	"strings"
	"testing"
)

// Package compat has these cases with the programs of the releases.
func TestBlocksWithShortTimeout(t *testing.T) {
	t.Parallel()
	for defaults, timeout := range map[string]string{"": "300ms", " default-server ssl\n": "2s"} {
		for mode, drain := range map[string]string{modeHTTP: "  drain { timeout = \"55s\" }\n", modeTCP: ""} {
			h := history{t, "haproxy", files{mainFile: debianMain + defaults}}
			h.apply(Request{Mode: mode})
			h.edit(ownFile, "\"200ms\" }\n"+drain+"}", "\"200ms\" }\n}")
			h.edit(ownFile, `connect_timeout = "2s"`, `connect_timeout = "`+timeout+`"`)
			h.edit(ownFile, "retries 3", "retries 20")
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

// nginx would reject a second line with the setting.
func TestSiteKeepsItsBuffers(t *testing.T) {
	t.Parallel()
	const path = "/etc/nginx/conf.d/zz-web-80.conf"
	h := history{t, "nginx", files{nginxMain: "http { include conf.d/*.conf; }"}}
	h.apply(Request{})
	h.edit(path, largeHeadersLine, "proxy_buffer_size 8k;")
	h.apply(shop)
	for _, text := range []string{h.files[path], h.files["/etc/nginx/conf.d/zz-shop.test-80.conf"]} {
		if strings.Count(text, "proxy_buffer_size") != 1 {
			t.Errorf("got:\n%s", text)
		}
	}
}

func TestFileForLongNames(t *testing.T) {
	t.Parallel()
	const path = "/etc/nginx/conf.d/lbsync-long-names.conf"
	long := strings.Repeat("a", 47)
	for own, want := range map[string][2]string{ // after init, and after -remove
		"":                      {longNamesText, ""},
		bucketSetting + " 128;": {"", ""},
		"server { listen 81; server_name " + long + "; }": {longNamesText, longNamesText},
	} {
		h := history{t, "nginx", files{nginxMain: "http { include conf.d/*.conf; " + own + " }"}}
		for i, r := range []Request{{Hosts: []string{long}}, {Remove: true}} {
			if h.apply(r); h.files[path] != want[i] {
				t.Errorf("with %q, step %d leaves %q", own, i, h.files[path])
			}
		}
	}
}
