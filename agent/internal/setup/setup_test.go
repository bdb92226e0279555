package setup

import (
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/internal/keyfile"
	"github.com/gossip/gossip/agent/x/invitation"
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
