package config

import (
	"slices"
	"strings"
	"testing"
)

func TestStandalone(t *testing.T) {
	t.Parallel()
	const tls = " -tls-cert=c -tls-key=k"
	for line, want := range map[string]bool{
		"":       true,
		"-bind=": true,
		"-node=a -tag=role=web -event-handler=x -snapshot=s":           true,
		"-rpc-addr=localhost:1 -http-addr=unix:///s -dns-addr=":        true,
		"-dns-addr=127.0.0.1:53,[::1]:53 -rpc-addr=127.0.0.2:1":        true,
		"-config-file=" + write(t, "serf.json", `{"bind": ""}`):        true,
		"-config-file=" + write(t, "serf.json", `{"bind": "0.0.0.0"}`): false,
		"-config-file=" + write(t, "c.hcl", `bind_addr = "0.0.0.0"`):   false,

		"-encrypt=AAAAAAAAAAAAAAAAAAAAAA==":  false,
		"-keyring-file=k":                    false,
		"-invitation-file=i":                 false,
		"-bind=" + DefaultBind:               false,
		"-advertise=10.0.0.1":                false,
		"-iface=eth0":                        false,
		"-join=a":                            false,
		"-retry-join=a":                      false,
		"-discover=a":                        false,
		"-rpc-addr=:7373":                    false,
		"-rpc-addr={{GetPrivateIP}}:7373":    false,
		"-http-addr=0.0.0.0:8500":            false,
		"-dns-addr=127.0.0.1:53,10.0.0.1:53": false,
		"-https-addr=[::]:8501" + tls:        false,
		"-rpc-tls-addr=host:7374" + tls:      false,
		"-dns-tls-addr=0.0.0.0:853" + tls:    false,

		"-dns-update-server=ns -dns-update-zone=example.com": false,
	} {
		if c, _, _, err := sourceOf(t, strings.Fields(line)...).Load(); err != nil || Standalone(c) != want {
			t.Errorf("%q: got %v, %v", line, Standalone(c), err)
		}
	}
	if Standalone(Default()) {
		t.Error("an embedded agent ignores its Bind")
	}
}

func TestLeavingLoopbackNeedsARestart(t *testing.T) {
	t.Parallel()
	plain, _, _, _ := sourceOf(t).Load()
	bound, _, _, _ := sourceOf(t, "-bind="+DefaultBind).Load()
	if got := plain.Kept(plain); got != nil {
		t.Errorf("without a change: got %v", got)
	}
	if got := plain.Kept(bound); !slices.Equal(got, []string{"bind"}) {
		t.Errorf("with bind: got %v", got)
	}
}
