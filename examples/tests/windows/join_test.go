//go:build long && linux

package windows

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/examples/tests/internal/harnesstest"
	"github.com/gossip/gossip/examples/tests/internal/winetest"
)

// adminShell runs scripts in the folder of an unpacked archive. In them, "wine gossip.exe" is the
// administrator. Wine enforces no rights, so "./gossip", the program for Linux, stands for a user who
// cannot read the local token. $LINUX selects the other member, and $FOLDER is that of the service.
type adminShell struct {
	t       *testing.T
	machine *winetest.Machine
	dir     string
}

func (s adminShell) command(script string) *exec.Cmd {
	cmd := s.machine.Command("sh", "-ec", script)
	cmd.Dir = s.dir
	cmd.Env = append(os.Environ(), "LINUX=-rpc-addr=127.0.0.1:12001", "FOLDER="+s.machine.DriveC("Program Files/gossip"))
	return cmd
}

func (s adminShell) run(script, want string) string {
	s.t.Helper()
	out, err := expect(s.command(script), want)
	check(s.t, err)
	return out
}

func (s adminShell) await(script, want string) {
	s.t.Helper()
	for limit := time.Now().Add(time.Minute); ; time.Sleep(100 * time.Millisecond) {
		if _, err := expect(s.command(script), want); err == nil || time.Now().After(limit) {
			check(s.t, err)
			return
		}
	}
}

// follow runs the block of the manual that has a text.
func (s adminShell) follow(text, want string) string {
	s.t.Helper()
	script := block(s.t, root+"/docs/reference/agent/windows.md", text) + "\n"
	check(s.t, os.WriteFile(filepath.Join(s.dir, "manual.bat"), []byte(strings.ReplaceAll(script, "\n", "\r\n")), 0o644))
	return s.run("wine cmd /c manual.bat", want)
}

const (
	queryService     = `wine reg query 'HKLM\SYSTEM\CurrentControlSet\Services\gossip'`
	queryEventSource = `wine reg query 'HKLM\SYSTEM\CurrentControlSet\Services\EventLog\Application\gossip'`
	readToken        = `cat "$FOLDER/data/local-token"` // it changes with each start
)

// TestJoinAsService follows the manual from the join to the removal.
func TestJoinAsService(t *testing.T) {
	harnesstest.Need(t, "curl")
	s := adminShell{t: t, machine: winetest.Start(t), dir: filepath.Join(t.TempDir(), "my downloads")}
	winetest.Build(t, s.dir)
	s.run("./gossip init -no-start -config-dir etc -data-dir data -node linux -bind 127.0.0.1:12000 prod", "")
	linux := s.command("exec ./gossip agent -config-dir etc $LINUX -dns-addr= -http-addr=")
	check(t, linux.Start())
	t.Cleanup(func() { _ = linux.Wait() })
	s.await("./gossip kv put $LINUX color blue; ./gossip invite $LINUX >invitation.txt; cp invitation.txt prod.txt", "")

	// The other member has this port, so the agent cannot start.
	s.run("! wine gossip.exe init -service -bind 127.0.0.1:12000 stage", "Event Viewer. Nothing was changed")
	s.checkRemoved()

	s.joinAndRepeat()
	s.checkUserOnlyReads()
	s.checkAdminCommands()
	s.upgradeAndReboot()

	// A move needs the local token for its leave, and the next one for the invitation.
	s.run("wine gossip.exe init -service -move stage", "gossip join -service gossip")
	s.await("./gossip members $LINUX -status left", "windows")
	s.run("wine gossip.exe join -service -move @prod.txt", "Joined prod: 2 members.")

	s.follow("sc delete", "")
	s.await("./gossip members $LINUX -status left", "windows")
	s.await("! wine sc query gossip", "")
	s.follow("rmdir", "")
	s.checkRemoved()

	// The last member is lost, and this host founds the cluster again.
	check(t, linux.Process.Kill())
	s.run("wine gossip.exe restore -service -yes -bind 127.0.0.1 prod.backup", "runs on this host")
	s.run("wine gossip.exe kv get color", "green")

	// Wine derives modes from rights. That shows them only for new folders, because its
	// SetNamedSecurityInfo ignores PROTECTED_DACL_SECURITY_INFORMATION.
	s.run(`cd "$FOLDER"; find agent.d data -maxdepth 0 ! -perm /o=rwx`, "agent.d data")
}

func (s adminShell) checkRemoved() {
	s.t.Helper()
	s.run(`test ! -e "$FOLDER"`, "")
	s.await("! "+queryService, "")
	s.run("! "+queryEventSource, "")
}

func (s adminShell) joinAndRepeat() {
	s.run(`mkdir -p "$FOLDER/agent.d"; cat >"$FOLDER/agent.d/own.hcl" <<END
node_name = "windows"
bind = "127.0.0.1"
event_handlers = ["user:promote=gossip tags -set role=primary"]
END`, "")
	s.run("! wine gossip.exe join @prod.txt", "use -service")
	out := s.follow("join -service", "Joined prod: 2 members.")
	for _, hint := range []string{`program="C:\Program Files\gossip\gossip.exe"`, "-Namespace .gossip "} {
		if !strings.Contains(out, hint) {
			s.t.Errorf("the output lacks %s:\n%s", hint, out)
		}
	}

	s.run(queryService, `"C:\Program Files\gossip\gossip.exe" agent "-config-dir=C:\Program Files\gossip\agent.d"`)
	s.run(queryService, `ObjectName REG_SZ NT SERVICE\gossip`)
	s.run(queryService, "PreshutdownTimeout REG_DWORD 0x124f8") // 75 s
	s.run(queryEventSource, "EventCreate.exe")

	const state = readToken + `; ls -li --full-time "$FOLDER/agent.d" "$FOLDER/gossip.exe"; ` + queryService
	before := s.run(state, "")
	s.run("wine gossip.exe join -service -format json @prod.txt", `"changed": false`)
	if after := s.run(state, ""); after != before {
		s.t.Errorf("a repeat has changed\n%s\nto\n%s", before, after)
	}
}

func (s adminShell) checkUserOnlyReads() {
	for _, command := range []string{
		"kv put color red", "kv delete color", "tags -set a=b", "event promote", "query name", "reload", "leave",
		"force-leave linux", "invite", "keys -list", "keys -install $(./gossip keygen)", "token new mine",
	} {
		s.run("! ./gossip "+command, "-token-file")
	}

	const curl = `curl -s --noproxy '*' -w ' %{http_code}' http://127.0.0.1:8500/v1/`
	for _, request := range []string{
		"gossip/entries/put?key=color -d red",
		"gossip/event?name=promote -X POST",
		"kv/color -X PUT -d red",
		"kv/color -X DELETE",
		"event/fire/promote -X PUT",
		`agent/service/register -X PUT -d '{"Name": "web"}'`,
	} {
		s.run(curl+request, " 403")
	}

	s.run(curl+"kv/color?raw", " 403")
	s.run("! ./gossip kv get color", "-token-file")
	s.run("./gossip kv ls", "color")
	s.run("./gossip members -status alive", "linux")

	s.run("./gossip token new $LINUX -level operate ci >ci.token", "")
	s.await("./gossip kv put -token-file ci.token size large", "")
	s.run(curl+`gossip/entries/put?key=size -d small -H "Authorization: Bearer $(cat ci.token)"`, " 200")
}

func (s adminShell) checkAdminCommands() {
	s.run("wine gossip.exe kv put color green", "")
	s.run("wine gossip.exe invite", "gossip1")
	s.run("wine gossip.exe reload", "")
	s.run("wine gossip.exe status", "prod")
	s.run("wine gossip.exe service init web -port 12001", "passes its check")
	s.run("wine gossip.exe service init web -remove", "")
	s.run("wine gossip.exe doctor -report report.txt; cat report.txt", "default_level")
	s.run("wine gossip.exe backup prod.backup", "")

	s.run("./gossip event $LINUX promote", "")
	s.await("./gossip members $LINUX -tag role=primary", "windows")
}

func (s adminShell) upgradeAndReboot() {
	token := s.run(readToken, "")
	s.run("echo newer >>gossip.exe; wine gossip.exe join -service @prod.txt", "differs from this program")
	s.follow("net stop", "started successfully")
	s.run(`cmp gossip.exe "$FOLDER/gossip.exe"`, "")
	s.await(`test "$(`+readToken+`)" != `+token+"; wine gossip.exe kv get color", "green")

	s.machine.Reboot()
	s.await("wine gossip.exe kv put size medium", "")
}
