//go:build unix

package seed

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"
)

type records struct{}

func (records) LookupNetIP(_ context.Context, _, host string) ([]netip.Addr, error) {
	if host == "a.test" {
		return []netip.Addr{netip.MustParseAddr("::ffff:10.0.0.1"), netip.MustParseAddr("fd00::1")}, nil
	}
	return nil, &net.DNSError{Name: host, Err: "failed", IsNotFound: host == "gone.test"}
}

func (records) LookupSRV(_ context.Context, _, _, name string) (_ string, srv []*net.SRV, _ error) {
	for target := range strings.SplitSeq(name, "+") {
		srv = append(srv, &net.SRV{Target: target, Port: 99})
	}
	return "", srv, nil
}

func TestResolve(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct{ seed, addrs, err string }{
		{"n1/a.test:1", "[10.0.0.1:1 [fd00::1]:1]", ""},
		{"srv=a.test+gone.test+a.test", "[10.0.0.1:99 [fd00::1]:99]", ""},
		{"srv=a.test+broken.test", "[10.0.0.1:99 [fd00::1]:99]", "lookup broken.test: failed"},
		{"srv=gone.test", "[]", "lookup gone.test: failed"},
		{"srv=.", "[]", "it lists no address"},
		{"srv=a.test:1", "[]", "without a port"},
		{`exec=printf '10.0.0.2\t10.0.0.3:1,fd00::2\r\n[fd00::3]:1 a.test'; echo a warning >&2`,
			"[10.0.0.2:7946 10.0.0.3:1 [fd00::2]:7946 [fd00::3]:1 10.0.0.1:7946 [fd00::1]:7946]", ""},
		{"exec=sleep 600 & echo 10.0.0.2", "[10.0.0.2:7946]", ""},
		{"exec=true", "[]", "it lists no address"},
		{"exec=echo 10.0.0.2 secret; echo no credentials >&2; exit 3", "[]", `exec=echo ...: exit status 3: "no credentials"`},
		{"exec=TOKEN=secret false", "[]", "exec=...: exit status 1"},
		{`exec=echo '["10.0.0.2"]'`, "[]", "which is not HOST or HOST:PORT"},
		{"exec=echo exec=true", "[]", "which is not HOST or HOST:PORT"},
		{"exec=yes 10.0.0.2", "[]", "printed more than 262144 bytes"},
	} {
		addrs, err := Resolver{DNS: records{}, Port: 7946, Configured: []string{tc.seed}}.Resolve(t.Context(), tc.seed)
		text := fmt.Sprint(err)
		if fmt.Sprint(addrs) != tc.addrs || (err == nil) != (tc.err == "") || !strings.Contains(text, tc.err) || strings.Contains(text, "secret") {
			t.Errorf("%s: got %v, %v; want %s, %s", tc.seed, addrs, err, tc.addrs, tc.err)
		}
	}
}

func TestOnlyConfiguredCommandsRun(t *testing.T) {
	t.Parallel()
	if _, err := (Resolver{}).Resolve(t.Context(), "exec=echo 10.0.0.2"); !errors.Is(err, ErrNotConfigured) {
		t.Errorf("got %v", err)
	}
}

func TestHangingCommandIsKilled(t *testing.T) {
	t.Parallel()
	const text = "exec=echo 10.0.0.2; sleep 600"
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	if addrs, err := (Resolver{Configured: []string{text}}).Resolve(ctx, text); addrs != nil || !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("got %v, %v", addrs, err)
	}
}
