//go:build long && linux

// Package windows runs the program for Windows under Wine.
package windows

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/examples/tests/internal/winetest"
)

const root = "../../.." // of the repository

// TestWindowsService installs the Windows program as a service by hand, without -service, and joins
// it with a Linux agent.
func TestWindowsService(t *testing.T) {
	machine := winetest.Start(t)
	dir := t.TempDir()
	winetest.Build(t, dir)
	env := append(os.Environ(), "DRIVE_C="+machine.DriveC(""))
	for i, name := range []string{"LINUX", "GOSSIP_RPC_ADDR", "WINDOWS", "WINDOWS_RPC", "WINDOWS_DNS"} {
		env = append(env, fmt.Sprintf("%s=127.0.0.1:%d", name, 12000+i))
	}
	sh := func(script string) *exec.Cmd {
		cmd := machine.Command("sh", "-ec", script)
		cmd.Dir, cmd.Env = dir, env
		return cmd
	}
	await := func(script, want string) {
		t.Helper()
		for limit := time.Now().Add(time.Minute); ; time.Sleep(100 * time.Millisecond) {
			if _, err := expect(sh(script), want); err == nil || time.Now().After(limit) {
				check(t, err)
				return
			}
		}
	}
	follow := func(text string) {
		t.Helper()
		script := block(t, "testdata/service-by-hand.md", text)
		check(t, os.WriteFile(filepath.Join(dir, "guide.bat"), []byte(strings.ReplaceAll(script+"\n", "\n", "\r\n")), 0o644))
		_, err := expect(sh("wine cmd /c guide.bat"), "successfully")
		check(t, err)
	}

	_, err := expect(sh(`mkdir -p $DRIVE_C/gossip/data
./gossip keys init keyring
cat >agent.hcl <<END
node_name = "windows"
bind = "$WINDOWS"
rpc_addr = "$WINDOWS_RPC"
dns_addr = "$WINDOWS_DNS"
http_addr = "127.0.0.1:0"
retry_join = ["$LINUX"]
leave_on_terminate = true
event_handlers = ["query:name=echo I am %SERF_SELF_NAME%"]
END`), "")
	check(t, err)
	linux := sh("exec ./gossip agent -node=linux -bind=$LINUX -rpc-addr=$GOSSIP_RPC_ADDR -dns-addr= -http-addr= -data-dir= -keyring-file=keyring")
	check(t, linux.Start())
	defer func() { _, _ = linux.Process.Kill(), linux.Wait() }()
	await("./gossip kv put color blue", "")

	follow("sc create")
	await("./gossip members -status alive", "windows")
	await("./gossip query name", "I am windows")
	await("wine gossip.exe kv get color -rpc-addr=$WINDOWS_RPC", "blue")
	await("wine gossip.exe kv put size large -rpc-addr=$WINDOWS_RPC", "")
	await("! ./gossip kv put size small -rpc-addr=$WINDOWS_RPC", "-token-file") // a user without the local token
	await("wine gossip.exe resolve linux.node -dns-addr=$WINDOWS_DNS", "A 127.0.0.1")
	await("! wine gossip.exe agent -bind=$WINDOWS", "the address is taken")
	key, err := expect(sh("./gossip keygen"), "")
	check(t, err)
	await("./gossip keys -install "+key+" >/dev/null; cat $DRIVE_C/gossip/data/keyring", key)
	await("cat $WINEPREFIX/wine.log", "gossip agent running!")

	// -service leaves this service alone.
	await("! wine gossip.exe init -service prod", "-service has not created")
	await(`test ! -e "$DRIVE_C/Program Files/gossip"; ./gossip query name`, "I am windows")

	follow("net stop")
	await("./gossip members -status left", "windows")
}

// block returns the commands for Windows on a page that contain the text.
func block(t *testing.T, path, text string) string {
	t.Helper()
	page, err := os.ReadFile(path)
	check(t, err)
	for _, m := range regexp.MustCompile("(?s)```bat\n(.*?)\n```").FindAllSubmatch(page, -1) {
		if script := string(m[1]); strings.Contains(script, text) {
			return script
		}
	}
	t.Fatalf("%s has no block with %q", path, text)
	return ""
}

// expect returns an error unless a command succeeds and prints want, with any amount of white space.
func expect(cmd *exec.Cmd, want string) (string, error) {
	cmd.WaitDelay = 5 * time.Second
	out, err := cmd.CombinedOutput()
	if err != nil || !strings.Contains(strings.Join(strings.Fields(string(out)), " "), want) {
		return "", fmt.Errorf("%s should print %q; error: %v\n%s", cmd, want, err, out)
	}
	return strings.TrimSpace(string(out)), nil
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
