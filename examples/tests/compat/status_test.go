package compat

import (
	"net"
	"slices"
	"strings"
	"testing"
)

// TestCodes covers the names that scripts match: the codes of problems, those that 'status -fail-on'
// accepts, and the guards that -force overrides.
func TestCodes(t *testing.T) {
	guard(t, "codes", func(t *testing.T, b *build) surface {
		codes := matches(`"([a-z][a-z-]*[a-z])"`, b.code(t, "agent/internal/system/codes"))
		guards := matches(`Guard="([a-z-]+)"`, b.code(t, "agent/internal/deploy/rollout/force"))
		s := surface{}
		for kind, names := range map[string][]string{
			"code": codes, "guard": guards, "-fail-on": acceptedByFailOn(t, b, codes),
		} {
			for _, name := range names {
				s[kind+" "+name] = present
			}
		}

		for _, name := range []string{"code udp-blocked", "guard smoke", "-fail-on members-failed"} {
			if b != tree && s[name] == "" {
				t.Errorf("did not find %q; repair the extractor", name)
			}
		}
		return s
	})
}

// acceptedByFailOn drops the code that each usage error names, until the command prints a status.
func acceptedByFailOn(t *testing.T, b *build, codes []string) []string {
	h := newCluster(t, nil, b)[0]
	accepted := slices.Clone(codes)
	for {
		r := h.cli("status", "-format=json", "-fail-on", strings.Join(accepted, ","))
		if strings.Contains(r.stdout, `"attention"`) {
			return accepted
		}

		refused := matches(`-fail-on: [^"]*"([a-z-]+)"`, r.stderr)
		if len(refused) == 0 || !slices.Contains(accepted, refused[0]) {
			t.Fatalf("want a status, or a refused code, from %v", r)
		}
		accepted = slices.DeleteFunc(accepted, func(code string) bool { return code == refused[0] })
	}
}

// copyingZone returns settings with which an agent sends its zone to a DNS server that closes each
// connection, and answers no packet.
func copyingZone(t *testing.T) object {
	addr := newIP() + ":19003"
	packets, err := net.ListenPacket("udp", addr)
	must(t, err)
	t.Cleanup(func() { packets.Close() })

	listener, err := net.Listen("tcp", addr)
	must(t, err)
	t.Cleanup(func() { listener.Close() })
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			conn.Close()
		}
	}()

	key := `key "updater" { algorithm hmac-sha256; secret "` + newKey() + `"; };`
	return object{
		"dns_tsig_keys":     write(t, tempDir(t), "tsig.key", key),
		"dns_transfer":      []string{"key=updater"},
		"dns_notify":        []string{addr},
		"dns_update_server": addr,
		"dns_update_zone":   "example.test",
		"dns_update_key":    "updater",
	}
}

// 'gossip status' shows the problems of other DNS servers that a member of the other build reports.
func TestDNSWarningOfMember(t *testing.T) {
	bothWays(t, func(t *testing.T, writer, reader *build) {
		h := newCluster(t, nil, reader)[0]
		updater := newHost(t, "n2", h.key, copyingZone(t), writer)
		updater.cli("join", h.bind()).ok(t)
		h.await("status -format=json", `"dns-update-failing"`)
	})
}
