package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/gossip/gossip/agent/internal/simulation/harness"
	"github.com/gossip/gossip/agent/x/errno"
)

func TestMain(m *testing.M) {
	_ = os.Unsetenv("GOGC") // agents must collect garbage as in production
	// Programs with the race detector wait for a second before they exit. These tests run hundreds
	// of them.
	if err := os.Setenv("GORACE", strings.TrimSpace("atexit_sleep_ms=0 "+os.Getenv("GORACE"))); err != nil {
		panic(err)
	}
	programs := map[string]func(){"gossip": mainWithTestService}
	if runtime.GOOS == "windows" {
		addUnixTools(programs)
	}
	testscript.Main(endingChildren(m), programs)
}

// TestScripts runs the program as its users do. Besides the usual commands of testscript there are
//
//	start NAME [ARGS]     runs "gossip agent" on loopback ports of the kernel's choice and waits until it runs;
//	                      then $NAME_rpc, $NAME_bind and $NAME_dns tell where, and $NAME_pid is its process
//	serve NAME [ARGS]     runs "gossip dns serve" likewise; then $NAME_dns tells where
//	end NAME SIGNAL CODE  sends INT, TERM, HUP or KILL ("-" for none) and waits for the exit code
//	log NAME REGEXP       waits until the agent has printed a line that matches
//	poll REGEXP CMD ...   runs a command until its standard output matches; with "!", it must also fail
//	expand FILE           replaces the variables in a file
//	capture VARIABLE      sets a variable to the standard output of the last command
//
// "$sh $c LINE" runs a line with the shell of the system. $ENOENT and $EADDRINUSE are its texts.
func TestScripts(t *testing.T) {
	t.Parallel()
	testscript.Run(t, testscript.Params{
		Dir:                 "testdata",
		RequireExplicitExec: true,
		Setup: func(env *testscript.Env) error {
			env.Values["agents"] = map[string]*harness.Process{}
			env.Setenv("GORACE", os.Getenv("GORACE"))
			env.Setenv("STATE_DIRECTORY", filepath.Join(env.WorkDir, "state"))
			env.Setenv("LocalAppData", filepath.Join(env.WorkDir, "state"))
			env.Setenv("ENOENT", syscall.ENOENT.Error())
			env.Setenv("EADDRINUSE", errno.AddrInUse.Error())
			env.Setenv("sh", "sh")
			env.Setenv("c", "-c")
			if runtime.GOOS == "windows" {
				env.Setenv("sh", "cmd")
				env.Setenv("c", "/C")
			}
			return nil
		},
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			"start":   scriptStart,
			"serve":   scriptServe,
			"end":     scriptEnd,
			"log":     scriptLog,
			"poll":    scriptPoll,
			"expand":  scriptExpand,
			"capture": scriptCapture,
		},
	})
}

// programIn returns the command for a program in a directory.
func programIn(dir string, env []string, name string, args ...string) *exec.Cmd {
	cmd := exec.Command(name, args...)
	cmd.Dir = dir
	cmd.Env = append([]string{"STATE_DIRECTORY=" + filepath.Join(dir, "state")}, env...) // the data of agents, unless env has another
	cmd.Env = append(cmd.Env, "LocalAppData="+filepath.Join(dir, "state"))               // on Windows
	return cmd
}

var bannerAddr = regexp.MustCompile(`(Bind|RPC|DNS) addr: '([^']+)'`)

var servingAddr = regexp.MustCompile(`Serving DNS at (\S+) for`)

func scriptServe(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 1 {
		ts.Fatalf("usage: serve NAME [ARGS]")
	}
	name := args[0]
	line := append([]string{"dns", "serve", "-dns-addr", "127.0.0.1:0"}, args[1:]...)
	r, err := harness.Start(programIn(ts.Getenv("WORK"), append(os.Environ(), "HOME="+ts.Getenv("WORK")), "gossip", line...))
	ts.Check(err)
	agents, _ := ts.Value("agents").(map[string]*harness.Process)
	agents[name] = r
	ts.Defer(func() {
		ts.Logf("output of DNS server %s:\n%s", name, r.Output())
		r.Kill()
	})
	var m []string
	ts.Check(harness.Until("DNS server "+name+" runs", func() bool {
		m = servingAddr.FindStringSubmatch(r.Output())
		_, ended := r.Ended()
		return ended || m != nil
	}))
	if m == nil {
		ts.Fatalf("DNS server %s ended", name)
	}
	ts.Setenv(name+"_dns", m[1])
}

func scriptStart(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 1 {
		ts.Fatalf("usage: start NAME [ARGS]")
	}
	name := args[0]
	line := append([]string{"agent", "-node", name, "-bind", "127.0.0.1:0", "-rpc-addr", "127.0.0.1:0",
		"-dns-addr", "127.0.0.1:0", "-http-addr", "127.0.0.1:0", "-profile", "local"}, args[1:]...)
	r, err := harness.Start(programIn(ts.Getenv("WORK"), append(os.Environ(), "HOME="+ts.Getenv("WORK")), "gossip", line...))
	ts.Check(err)
	agents, _ := ts.Value("agents").(map[string]*harness.Process)
	agents[name] = r
	ts.Defer(func() {
		ts.Logf("output of agent %s:\n%s", name, r.Output())
		r.Kill()
	})
	ts.Check(r.AwaitOutput("Log data will now stream in"))
	if code, ended := r.Ended(); ended {
		ts.Fatalf("agent %s ended with code %d", name, code)
	}
	ts.Setenv(name+"_pid", strconv.Itoa(r.Pid()))
	for _, m := range bannerAddr.FindAllStringSubmatch(r.Output(), -1) {
		ts.Setenv(name+"_"+strings.ToLower(m[1]), m[2])
	}
}

func agentOf(ts *testscript.TestScript, name string) *harness.Process {
	agents, _ := ts.Value("agents").(map[string]*harness.Process)
	r, ok := agents[name]
	if !ok {
		ts.Fatalf("no agent %s was started", name)
	}
	return r
}

func scriptEnd(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 3 {
		ts.Fatalf("usage: end NAME SIGNAL CODE")
	}
	r := agentOf(ts, args[0])
	signals := map[string]os.Signal{"INT": os.Interrupt, "TERM": syscall.SIGTERM, "HUP": syscall.SIGHUP, "KILL": os.Kill}
	if sig, ok := signals[args[1]]; ok {
		ts.Check(r.Signal(sig))
	}
	if args[2] == "-" {
		return
	}
	want, err := strconv.Atoi(args[2])
	ts.Check(err)
	if want == -1 && runtime.GOOS == "windows" {
		want = 1 // of a killed process
	}
	code := 0
	ts.Check(harness.Until("end of agent "+args[0], func() (ended bool) { code, ended = r.Ended(); return ended }))
	if code != want {
		ts.Fatalf("agent %s ended with code %d, not %d", args[0], code, want)
	}
}

func scriptLog(ts *testscript.TestScript, neg bool, args []string) {
	if len(args) != 2 {
		ts.Fatalf("usage: [!] log NAME REGEXP")
	}
	re, err := regexp.Compile("(?m)" + args[1])
	ts.Check(err)
	r := agentOf(ts, args[0])
	if neg {
		if re.MatchString(r.Output()) {
			ts.Fatalf("agent %s has printed %s", args[0], args[1])
		}
		return
	}
	ended := false
	ts.Check(harness.Until(fmt.Sprintf("%q from agent %s", args[1], args[0]), func() bool {
		_, ended = r.Ended() // before the look at what it printed
		return ended || re.MatchString(r.Output())
	}))
	if ended && !re.MatchString(r.Output()) {
		ts.Fatalf("agent %s has ended and never printed %q", args[0], args[1])
	}
}

func scriptPoll(ts *testscript.TestScript, neg bool, args []string) {
	if len(args) < 2 {
		ts.Fatalf("usage: [!] poll REGEXP CMD ...")
	}
	re, err := regexp.Compile("(?ms)" + args[0])
	ts.Check(err)
	out := ""
	err = harness.Until("output that matches "+args[0], func() bool {
		cmd := exec.Command(args[1], args[2:]...)
		cmd.Dir = ts.Getenv("WORK")
		text, err := cmd.Output()
		out = string(text)
		return (err != nil) == neg && re.MatchString(out)
	})
	if err != nil {
		ts.Fatalf("%v; the last was:\n%s", err, out)
	}
}

func scriptExpand(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 1 {
		ts.Fatalf("usage: expand FILE")
	}
	ts.Check(os.WriteFile(ts.MkAbs(args[0]), []byte(os.Expand(ts.ReadFile(args[0]), ts.Getenv)), 0o600))
}

func scriptCapture(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 1 {
		ts.Fatalf("usage: capture VARIABLE")
	}
	ts.Setenv(args[0], strings.TrimSpace(ts.ReadFile("stdout")))
}
