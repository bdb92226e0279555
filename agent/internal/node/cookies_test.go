package node_test

import (
	"bytes"
	"flag"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/host"
	"github.com/gossip/gossip/agent/internal/node"
)

// getsCookie reports whether a new client on loopback gets a DNS cookie.
func getsCookie(t *testing.T, server string) bool {
	t.Helper()
	const (
		clientCookie = "a cookie"
		header       = "\x00\x01\x00\x00\x00\x01\x00\x00\x00\x00\x00\x01"
		question     = "\x06gossip\x00\x00\x06\x00\x01"
		opt          = "\x00\x00\x29\x04\xd0\x00\x00\x00\x00\x00\x0c\x00\x0a\x00\x08" + clientCookie
	)
	conn, err := net.Dial("udp", server)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()

	_ = conn.SetDeadline(time.Now().Add(time.Minute))
	if _, err := conn.Write([]byte(header + question + opt)); err != nil {
		t.Fatal(err)
	}
	reply := make([]byte, 1232)
	n, err := conn.Read(reply)
	if err != nil {
		t.Fatal(err)
	}
	return bytes.Contains(reply[:n], []byte(clientCookie))
}

// Each run is "BOOT,SETTING,COOKIE": the boot of the host, dns_cookies, and whether a client gets one.
func TestCookiesForClientsOnLoopback(t *testing.T) {
	t.Parallel()
	for title, tt := range map[string]struct{ record, runs string }{
		"a new data directory":   {"", "1,,no 1,,no"},
		"an upgrade":             {`{"format":1,"node":"a","configured":true}`, "1,,yes 1,,yes 2,,no"},
		"an upgrade with off":    {`{"format":1,"node":"a","configured":true}`, "1,off,no 1,,no"},
		"the setting is removed": {"", "1,on,yes 2,on,yes 2,,yes 3,,no"},
	} {
		t.Run(title, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			if tt.record != "" {
				_ = os.Mkdir(filepath.Join(dir, "a"), 0o700) // the write reports a failure
				if err := os.WriteFile(filepath.Join(dir, "a", "node.json"), []byte(tt.record), 0o600); err != nil {
					t.Fatal(err)
				}
			}

			for run := range strings.FieldsSeq(tt.runs) {
				fields := strings.Split(run, ",")
				args := []string{"-node=a", "-data-dir=" + dir, "-bind=127.0.0.1:0", "-rpc-addr=127.0.0.1:0", "-dns-addr=127.0.0.1:0", "-http-addr="}
				if fields[1] != "" {
					args = append(args, "-dns-cookies="+fields[1])
				}
				a := startWithFlags(t, host.Host{Boot: fields[0]}, args)
				if got := getsCookie(t, a.DNSAddr()); got != (fields[2] == "yes") {
					t.Errorf("run %s: a client gets a cookie: %t", run, got)
				}
				if err := a.Stop(t.Context()); err != nil {
					t.Fatal(err)
				}
			}
		})
	}
}

func startWithFlags(t *testing.T, on host.Host, args []string) *node.Agent {
	t.Helper()
	flags := flag.NewFlagSet("", flag.ContinueOnError)
	source := config.Flags(flags, nil)
	if err := flags.Parse(args); err != nil {
		t.Fatal(err)
	}
	cfg, _, _, err := source.Load()
	if err != nil {
		t.Fatal(err)
	}

	a, err := node.New(cfg, node.Options{})
	if err != nil {
		t.Fatal(err)
	}
	if err := a.Start(host.With(t.Context(), on)); err != nil {
		t.Fatal(err)
	}
	return a
}
