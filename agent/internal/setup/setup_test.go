package setup

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/internal/keyfile"
	"github.com/gossip/gossip/agent/invitation"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func inDir(dir string) Options {
	return Options{ConfigDir: filepath.Join(dir, "etc", "agent.d"), DataDir: filepath.Join(dir, "data"), Bind: "127.0.0.1:17946", NoStart: true, Note: func(string) {}}
}

// tree lists the files of a directory with their modes and contents.
func tree(t *testing.T, dir string) (text string) {
	t.Helper()
	check(t, filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		data, _ := os.ReadFile(path)
		text += fmt.Sprintf("%s %v %q\n", path, info.Mode(), data)
		return err
	}))
	return text
}

// TestKilledInit stops after each file, and runs the command again.
func TestKilledInit(t *testing.T) {
	t.Parallel()
	for done := 0; ; done++ {
		opts := inDir(t.TempDir())
		opts.Found, opts.Timeout = true, time.Second
		h, err := inspect(t.Context(), opts)
		check(t, err)
		p, err := prepare(t.Context(), h, prod(), opts)
		check(t, err)
		if done > len(p.files) {
			return
		}
		_, err = h.write(p.files[:done])
		check(t, err)

		result, err := Init(t.Context(), "prod", opts)
		check(t, err)
		h, err = inspect(t.Context(), opts)
		check(t, err)
		keys, err := keyfile.Read(h.cfg.KeyringFile)
		check(t, err)
		if inv := result.Invitation; h.founderMark != inv.Store || h.stored.Store != inv.Store || !bytes.Equal(keys[0], inv.Key) || result.Changed != (done < len(p.files)) {
			t.Errorf("after %d files, the second run returns %+v, and leaves:\n%s", done, result, tree(t, filepath.Dir(opts.DataDir)))
		}
	}
}

func TestFailedWriteIsUndone(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	opts := inDir(dir)
	check(t, os.MkdirAll(opts.ConfigDir, 0o700))
	check(t, os.WriteFile(filepath.Join(dir, "target"), nil, 0o600))
	if err := os.Symlink(filepath.Join(dir, "target"), filepath.Join(opts.ConfigDir, settingsFile)); err != nil {
		t.Skip(err)
	}
	for _, packaged := range []bool{false, true} {
		if packaged {
			check(t, os.Mkdir(opts.DataDir, 0o700))
			check(t, os.WriteFile(filepath.Join(opts.DataDir, "keyring"), keyfile.Encode(key(9)), 0o640))
		}
		before := tree(t, dir)
		_, err := Init(t.Context(), "prod", opts)
		if after := tree(t, dir); err == nil || !strings.Contains(err.Error(), "is a link") || after != before {
			t.Errorf("got %v, and changed\n%sto\n%s", err, before, after)
		}
	}
}

func TestSeedsAreAsked(t *testing.T) {
	t.Parallel()
	a := agenttest.Start(t, "seed", func(cfg *agent.Config) {
		cfg.Datacenter = "eu"
		cfg.Cluster, cfg.EncryptKey = "prod", agent.Secret(base64.StdEncoding.EncodeToString(key(1)))
	})
	plain := agenttest.Start(t, "plain", func(cfg *agent.Config) { cfg.Cluster = "prod" })
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	t.Cleanup(func() { _ = silent.Close() })
	const self, closed = "127.0.0.1:17946", "127.0.0.1:1"
	with := func(cluster string, key []byte, seeds ...string) invitation.Invitation {
		return invitation.Invitation{Cluster: cluster, Key: key, Seeds: seeds}
	}
	for _, tt := range []struct {
		inv           invitation.Invitation
		node, fault   string
		timeout       time.Duration
		alone, noWait bool
		site          string
	}{
		{inv: prod(silent.Addr().String(), closed, self, a.GossipAddr()), site: "eu"},
		{inv: prod(a.GossipAddr()), noWait: true, site: "eu"},
		{inv: prod(closed), noWait: true},
		{inv: with("prod", key(2), a.GossipAddr()), noWait: true},
		{inv: prod(self), alone: true},
		{inv: prod("exec=exit 1", self)},
		{inv: with("prod", key(2), closed, a.GossipAddr()), fault: "The key has been replaced"},
		{inv: with("prod", key(2), plain.GossipAddr()), fault: "does not have the key"},
		{inv: with("stage", key(1), a.GossipAddr()), fault: `belongs to cluster "prod", this one to cluster "stage"`},
		{inv: prod(closed, self), timeout: seedPause, fault: "no seed answers (127.0.0.1:1: the connection is refused"},
		{inv: prod(silent.Addr().String()), timeout: seedPause, fault: "no answer"},
		{inv: prod(a.GossipAddr()), node: "seed", timeout: time.Second, fault: "-node"},
	} {
		t.Run(tt.fault, func(t *testing.T) {
			t.Parallel()
			opts := Options{Timeout: time.Minute, NoWait: tt.noWait, Note: func(string) {}}
			if tt.timeout > 0 {
				opts.Timeout = tt.timeout
			}
			h := host{node: tt.node, bind: netip.MustParseAddrPort(self)}
			found, err := h.survey(t.Context(), decision{invitation: tt.inv, seeds: tt.inv.Seeds}, opts)
			if (err == nil) != (tt.fault == "") || err != nil && !strings.Contains(err.Error(), tt.fault) || found.onlySelf != tt.alone || found.site != tt.site {
				t.Errorf("got %+v, %v", found, err)
			}
			if members := a.View().Load().Members; len(members) != 1 {
				t.Errorf("the seed lists %d members", len(members))
			}
		})
	}
}

// The host was added after a change of the key, so it has never had the key of the old invitation.
func TestInvitationWithAKeyFromBeforeTheHost(t *testing.T) {
	t.Parallel()
	opts := inDir(t.TempDir())
	today := prod("10.0.0.13")
	today.Key = key(2)
	_, err := Run(t.Context(), today, opts)
	check(t, err)
	check(t, keyfile.Remember(filepath.Join(opts.DataDir, "keyring"), today.Key))
	other := prod("10.0.0.11")
	other.Store = "s2"
	for name, tt := range map[string]struct {
		status status
		inv    invitation.Invitation
		fault  string
	}{
		"ready with peers":               {status{ready: true, alive: 2}, prod("10.0.0.11"), ""},
		"alone":                          {status{ready: true, alive: 1}, prod("10.0.0.11"), "missed a change of the key"},
		"isolated":                       {status{alive: 2}, prod("10.0.0.11"), "missed a change of the key"},
		"another cluster with this name": {status{ready: true, alive: 2}, other, "-move"},
	} {
		h, err := inspect(t.Context(), opts)
		check(t, err)
		h.agentHasRun, h.status = true, tt.status
		p, err := prepare(t.Context(), h, tt.inv, opts)
		if len(p.files) > 0 || (err == nil) != (tt.fault == "") || !strings.Contains(fmt.Sprint(err), tt.fault) {
			t.Errorf("%s: %d files change, and the error is %v", name, len(p.files), err)
		}
	}
}
