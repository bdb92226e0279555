package setup

import (
	"maps"
	"strings"
	"testing"
)

const keepaliveTimes = `"srvtcpka-idle 30s", "srvtcpka-intvl 10s", "srvtcpka-cnt 3",`

// anywhere is a -listen for TCP and gRPC.
const anywhere = "0.0.0.0:80"

func TestModeGRPC(t *testing.T) {
	t.Parallel()
	h := history{t, "haproxy", files{mainFile: debianMain}}
	h.warns(Request{Mode: "grpc", Listen: anywhere}, "")
	h.apply(Request{Mode: "grpc", Listen: anywhere})
	h.has(h.files[ownFile], `mode    = "grpc"`, `rise 1 proto h2"`, `"timeout server 1h"`, keepaliveTimes, `timeout = "55s"`)
	h.has(h.files[mainFile], "mode http\n    bind 0.0.0.0:80\n", "timeout client 1h")

	first := maps.Clone(h.files)
	for _, mode := range []string{"grpc", ""} {
		if h.apply(Request{Mode: mode, Listen: anywhere}); !maps.Equal(h.files, first) {
			t.Errorf("-mode %q changes the files: %q", mode, h.files)
		}
	}
	for want, r := range map[string]Request{
		"grpc; first run":       {Mode: modeHTTP},
		"has the mode grpc":     {Hosts: []string{"web.test"}},
		"init cannot extend it": api,
		"uses port 80":          {Service: "api", Mode: "grpc", Listen: anywhere},
	} {
		if _, err := h.plan(r); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: got %v, want %q", r, err, want)
		}
	}

	h.apply(Request{Listen: "0.0.0.0:81"})
	if n := strings.Count(h.files[mainFile], "timeout client 1h"); n != 2 {
		t.Errorf("the second port has other settings:\n%s", h.files[mainFile])
	}
	h.apply(Request{Listen: "0.0.0.0:81", Remove: true})
	if !maps.Equal(h.files, first) {
		t.Errorf("without the second port: %q", h.files)
	}
	notes := h.apply(Request{Remove: true})
	if h.files[mainFile] != debianMain || strings.Contains(h.files[ownFile], "web") {
		t.Errorf("%s\n%q", notes, h.files)
	}
}

// The timeout of a frontend for gRPC is also a usual edit of one for HTTP.
func TestHTTPFrontendWithLongTimeout(t *testing.T) {
	t.Parallel()
	h := history{t, "haproxy", files{mainFile: debianMain}}
	h.apply(Request{})
	h.edit(mainFile, "    option forwardfor", "    timeout client 1h\n    option forwardfor")
	h.apply(api)
	h.has(h.files[mainFile], "timeout client 1h", "use_backend api")
	if _, err := h.plan(Request{Service: "rpc", Mode: "grpc", Listen: anywhere}); err == nil {
		t.Error("gRPC shares a frontend with HTTP")
	}
}

func TestKeepalive(t *testing.T) {
	t.Parallel()
	h := history{t, "haproxy", files{mainFile: debianMain}}
	if h.apply(Request{}); strings.Contains(h.files[ownFile], "srvtcpka") {
		t.Errorf("HTTP has a keepalive:\n%s", h.files[ownFile])
	}

	for _, mode := range []string{modeTCP, "grpc"} {
		c := planCase{request: Request{Kind: "haproxy", Mode: mode, Listen: anywhere}, unit: debianUnit, stopped: true, unknown: "srvtcpka-idle"}
		p, err := c.plan(t, files{mainFile: debianMain})
		if err != nil {
			t.Fatal(err)
		}
		withoutTimes := string(p.daemonConfig.next)
		if !strings.Contains(withoutTimes, `"option srvtcpka",`) || strings.Contains(withoutTimes, "srvtcpka-") {
			t.Errorf("for HAProxy 2.2:\n%s", withoutTimes)
		}

		// No form counts as edited, whichever HAProxy is installed now.
		forms := []string{withoutTimes}
		if mode == modeTCP { // as version 0.9.0 wrote it
			forms = append(forms, strings.Replace(withoutTimes, "      \"option srvtcpka\",\n", "", 1))
		}
		for _, form := range forms {
			h := history{t, "haproxy", files{mainFile: debianMain}}
			h.apply(Request{Mode: mode, Listen: anywhere})
			h.has(h.files[ownFile], `"option srvtcpka", `+keepaliveTimes)
			h.files[ownFile] = form
			if h.apply(Request{Listen: "0.0.0.0:81"}); h.files[ownFile] != form {
				t.Errorf("a second port changes the backend:\n%s", h.files[ownFile])
			}
			h.apply(Request{Listen: "0.0.0.0:81", Remove: true})
			if notes := h.apply(Request{Remove: true}); strings.Contains(h.files[ownFile], "web") {
				t.Errorf("%s\n%s", notes, h.files[ownFile])
			}
		}
	}
}

func TestLongSessionsNeedNoSysctl(t *testing.T) {
	t.Parallel()
	h := history{t, "haproxy", files{mainFile: debianMain, "/proc/sys/net/ipv4/tcp_retries2": "15\n"}}
	h.warns(Request{Mode: modeTCP, Listen: anywhere}, "")
	h.warns(Request{Mode: modeGRPC, Listen: anywhere}, "")
}
