package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/lbsync/internal/command"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/haproxy"
	"github.com/gossip/gossip/lbsync/internal/haproxy/conf"
)

// haproxyFile is the name of the generated file of a new target.
const haproxyFile = "lbsync.cfg"

// haproxyPlanner plans for HAProxy. It has no include directive, and keeps its command line in a
// reload. So the generated file needs a directory that HAProxy reads, as on RHEL, or one restart.
type haproxyPlanner struct {
	facts
	plan
	env  environment
	argv []string // of the next start
	main change

	wroteFrontend bool // the request has added or changed one
}

// planHAProxy plans the changes that add the service to HAProxy, or remove it. It writes nothing.
func planHAProxy(f facts) (*plan, error) {
	h := &haproxyPlanner{facts: f, argv: f.runningArgv}

	// Find the command line of the next start. Without systemd, it is that of the running process.
	var err error
	if f.unit.found {
		if h.env, err = readEnvironment(f.files, f.unit); err != nil {
			return nil, err
		}
		h.argv = h.env.argv()
	}
	for _, path := range sources(slices.Concat(h.argv, f.runningArgv)) {
		if !filepath.IsAbs(path) {
			return nil, fmt.Errorf("haproxy is started with the relative path %s; use an absolute one", path)
		}
	}

	// The main file is the first one that is not generated.
	paths := slices.DeleteFunc(h.configFiles(""), func(path string) bool { return filepath.Base(path) == haproxyFile })
	if len(paths) == 0 {
		return nil, fmt.Errorf("the command line of haproxy has no configuration file: %s", strings.Join(h.argv, " "))
	}
	if h.main, err = readForEdit(f.files, paths[0]); err != nil {
		return nil, err
	}
	if h.main.old == nil {
		return nil, fmt.Errorf("%s, the configuration of haproxy, does not exist", h.main.path)
	}

	h.backendNames = func(text []byte) (names []string) {
		for _, s := range conf.Parse(string(text)) {
			names = append(names, s.Name)
		}
		return names
	}
	steps := []func() error{h.addBackend, h.checkMode, h.addStreamLimits, h.addFrontend, h.renewFrontend,
		h.checkStatistics, h.addFile}
	if f.Remove {
		steps = []func() error{h.removeBackend}
	}
	for _, step := range steps {
		if err := step(); err != nil {
			return nil, err
		}
	}

	if h.backendMode == modeTCP && slices.Contains(h.target.NeedMaster(), h.Service) {
		h.warn("haproxy %s; %s", config.NoMasterText([]string{h.Service}), config.NoMasterRemedy)
	}

	if !f.Remove {
		h.recordBlocks(f, h.backendBlocks())
	}
	h.balancer = append(slices.Clone(h.env.files), h.main)
	h.check = h.checkConfig
	return &h.plan, nil
}

// checkConfig runs "haproxy -c" with the files of the next start. staged maps a path to a temporary
// file that is checked in its place.
func (h *haproxyPlanner) checkConfig(ctx context.Context, staged map[string]string) error {
	argv := []string{"haproxy", "-c"}
	for _, path := range h.configFiles(h.generated.path) {
		argv = append(argv, "-f", cmp.Or(staged[path], path))
	}

	env := command.Environment{Variables: os.Environ()}
	if h.unit.found { // the variables of the shell would hide a variable that the unit lacks
		env = h.env.variables()
		env.Variables = append(env.Variables, "PATH="+os.Getenv("PATH"))
	}
	_, err := env.Run(ctx, h.Timeout, argv)
	return err
}

// haproxyKnows reports whether the installed HAProxy accepts a line of a frontend or backend. It
// asks the program, because its version does not show which keywords were backported.
func haproxyKnows(ctx context.Context, limit time.Duration, line string) bool {
	file, err := os.CreateTemp("", "gossip-lbsync-haproxy-*")
	if err != nil {
		return false
	}
	defer func() {
		_ = file.Close()
		_ = os.Remove(file.Name())
	}()
	fmt.Fprintf(file, "listen test\n mode http\n bind 127.0.0.1:8080\n %s\n", line)
	_, err = command.Run(ctx, limit, []string{"haproxy", "-c", "-f", file.Name()})
	return err == nil
}

// sources returns the files and directories in a command line.
func sources(argv []string) (paths []string) {
	for i, word := range argv {
		if word == "--" {
			return append(paths, argv[i+1:]...)
		}
		if i > 0 && argv[i-1] == "-f" {
			paths = append(paths, filepath.Clean(word))
		}
	}
	return paths
}

// reads reports whether HAProxy with this command line reads a file.
func reads(argv []string, path string) bool {
	paths := sources(argv)
	byDirectory := slices.Contains(paths, filepath.Dir(path)) && readInDirectory(filepath.Base(path))
	return byDirectory || slices.Contains(paths, path)
}

func readInDirectory(name string) bool { return strings.HasSuffix(name, ".cfg") && name[0] != '.' }

// configFiles returns the files that HAProxy reads at its next start, in order, with directories
// expanded. planned is a file that will exist by then, or "".
func (h *haproxyPlanner) configFiles(planned string) (all []string) {
	for _, path := range sources(h.argv) {
		if !h.isDir(path) {
			all = append(all, path)
			continue
		}

		var paths []string
		entries, _ := fs.ReadDir(h.files, inFS(path)) // the check reports an error
		for _, e := range entries {
			if file := filepath.Join(path, e.Name()); readInDirectory(e.Name()) && !h.isDir(file) {
				paths = append(paths, file)
			}
		}
		if filepath.Dir(planned) == path {
			paths = append(paths, planned)
		}
		slices.Sort(paths)
		all = append(all, slices.Compact(paths)...)
	}
	return all
}

// sections returns the sections of all files except one.
func (h *haproxyPlanner) sections(except string) (all []conf.Section, err error) {
	for _, path := range h.configFiles("") {
		if path == except {
			continue
		}
		c, err := readForEdit(h.files, path)
		if err != nil {
			return nil, err
		}
		all = append(all, conf.Parse(string(c.old))...)
	}
	return all, nil
}

// describeTarget returns the target that gossip-lbsync needs for this HAProxy. If HAProxy has no
// Runtime API yet, newSocket is the path of the socket to add.
func (h *haproxyPlanner) describeTarget() (t targetSpec, newSocket string, err error) {
	// Prefer a directory that HAProxy reads for the generated file, which avoids a restart.
	dir := filepath.Dir(h.main.path)
	if i := slices.IndexFunc(sources(h.argv), h.isDir); i >= 0 {
		dir = sources(h.argv)[i]
	}
	dest := filepath.Join(cmp.Or(h.Dir, dir), haproxyFile)
	sections, err := h.sections(dest)
	if err != nil {
		return t, "", err
	}

	socket, exists := h.socket(sections)
	if !exists {
		newSocket = socket
	}
	reloadSetting, err := h.reloadSetting(sections)
	var unit string
	if h.unit.found && h.unit.name != config.KindHAProxy {
		unit = fmt.Sprintf("  unit   = %s\n", hclText(h.unit.name))
	}
	settings := fmt.Sprintf("  config = %s\n%s  runtime { socket = %s }\n  reload { %s }\n",
		hclText(h.main.path), unit+h.fileBlock(dest), hclText(socket), reloadSetting)

	return targetSpec{
		matches: func(t config.Target) bool {
			return t.HAProxy != nil && (t.HAProxy.Main == h.main.path || reads(h.argv, t.Files[0].Dest))
		},
		settings:    settings,
		memberBlock: func(existing string) (string, error) { return h.newBackend(cmp.Or(existing, dest)) },
	}, newSocket, err
}

// addBackend extends the configuration of gossip-lbsync, and gives HAProxy a Runtime API if it has none.
func (h *haproxyPlanner) addBackend() error {
	t, socket, err := h.describeTarget()
	if err != nil {
		return err
	}
	if err := h.addToConfig(h.facts, t); err != nil {
		return err
	}
	if err := h.addDomains(); err != nil {
		return err
	}
	if err := h.renewBackend(); err != nil {
		return err
	}

	// socket is set if HAProxy lacks a Runtime API. Add it only if the target uses this socket: a
	// target that existed before may name another one, or none.
	if socket != "" && h.target.HAProxy.Runtime.Socket == socket {
		h.main.add(fmt.Sprintf("%s\nglobal\n    stats socket %s mode 600 level admin\n", mark, socket))
	}

	// With a Runtime API, the generated backends load a server-state-file, which must exist.
	path, empty := haproxy.EmptyState(h.generated.path)
	state, err := readForEdit(h.files, path)
	if state.old == nil && h.target.HAProxy.Runtime.Socket != "" {
		state.next = empty
		h.support = append(h.support, state)
	}
	return err
}

// newBackend returns the block of a backend that the generated file does not have yet.
func (h *haproxyPlanner) newBackend(dest string) (string, error) {
	sections, err := h.sections(dest)
	if err != nil {
		return "", err
	}
	for _, s := range sections {
		if s.TakesName(h.Name) {
			return "", fmt.Errorf("haproxy has a %s %s already; choose another name with -name", s.Kind, h.Name)
		}
	}
	defaults := h.inheritedDefaults(dest)
	withoutTLS := !inherits(defaults, "ssl")
	if h.Mode == modeTCP || h.Mode == modeGRPC {
		h.needsGRPC = h.Mode == modeGRPC && withoutTLS
		return backendBlock(h.Request, defaults, h.keepalive())
	}
	h.needsHTTP = withoutTLS && !inherits(defaults, "proto")
	return backendBlock(h.Request, defaults, nil)
}

// keepalive returns the lines of the keepalive that the installed HAProxy accepts.
func (h *haproxyPlanner) keepalive() []string {
	if h.knowsLine("srvtcpka-idle 30s") {
		return timedKeepalive
	}
	h.warn("this haproxy cannot set the times of a keepalive, so idle sessions to a dead host end only after " +
		"net.ipv4.tcp_keepalive_time; lower that with sysctl, or use HAProxy 2.4 or later")
	return systemKeepalive
}

// inheritedDefaults returns the defaults of the backends in a generated file.
func (h *haproxyPlanner) inheritedDefaults(dest string) conf.Section {
	var before []conf.Section
	for _, path := range h.configFiles(dest) {
		if path == dest {
			break
		}
		c, _ := readForEdit(h.files, path) // describeTarget has read it
		before = append(before, conf.Parse(string(c.old))...)
	}
	return conf.Defaults(before)
}

// renewBackend gives an unedited backend of version 0.5.0 the timeout for WebSockets, when it gets
// a host name.
func (h *haproxyPlanner) renewBackend() error {
	reset, _ := resetChecks(h.Request, h.inheritedDefaults(h.generated.path))
	s, ok := h.daemonConfig.find(earlierBackendBlock(h.Request, reset))
	h.renewsBackend = ok && len(h.Hosts) > 0
	if !h.renewsBackend {
		return nil
	}
	h.daemonConfig.replace(s, linesOf(renewedBackendBlock(h.Request, reset)))
	return h.parse(h.facts, h.target.Name)
}

// checkMode returns an error if an existing backend has another mode than the request requires.
func (h *haproxyPlanner) checkMode() error {
	backends := h.target.HAProxy.Backends
	i := slices.IndexFunc(backends, func(b config.Backend) bool { return b.Name == h.Name })
	mode := backends[i].Mode
	h.backendMode = mode

	otherMode := h.Mode != "" && h.Mode != mode
	hasHTTPOptions := !h.onlyPort()
	if otherMode || (mode != modeHTTP && hasHTTPOptions) {
		return fmt.Errorf("backend %s has the mode %s; first run init with -remove, or choose another name with -name", h.Name, mode)
	}
	return nil
}

// removeBackend plans a removal: first of the routes in the frontends, and then of the backend in
// the configuration of gossip-lbsync. It plans nothing if no target has the backend.
func (h *haproxyPlanner) removeBackend() error {
	t, _, err := h.describeTarget()
	if err != nil {
		return err
	}
	if err := h.findTarget(h.facts, t); err != nil || h.target.Kind == "" {
		return err
	}
	if err := h.removeRoutes(); err != nil {
		return err
	}

	users, err := h.backendUsers()
	if err != nil {
		return err
	}

	if len(users) == 0 {
		h.removeStreamLimits()
	}
	earlier := earlierBackendBlocks(h.Request, h.inheritedDefaults(h.generated.path))
	return h.removeFromConfig(h.facts, t, append(h.backendBlocks(), earlier...), users)
}

// backendBlocks returns the blocks that this version writes for the backend, in any mode and for any
// HAProxy.
func (h *haproxyPlanner) backendBlocks() (blocks []string) {
	r := h.Request
	defaults := h.inheritedDefaults(h.generated.path)
	for _, mode := range []string{modeHTTP, modeTCP, modeGRPC} {
		r.Mode = mode
		for _, keepalive := range keepalivesOf(mode) {
			block, err := backendBlock(r, defaults, keepalive)
			if err != nil {
				return nil // init writes no block with these defaults
			}
			blocks = append(blocks, block)
			if mode == modeGRPC {
				blocks = append(blocks, h.withoutReuse(block))
			}
		}
	}
	return blocks
}

// fileBlock returns the file block of a new target. The default check reads only the main file,
// which may depend on the others.
func (h *haproxyPlanner) fileBlock(dest string) string {
	paths := h.configFiles(dest)
	if !slices.Contains(paths, dest) {
		paths = append(paths, dest)
	}
	if len(paths) == 2 { // only the main file and the generated one
		return fmt.Sprintf("  file { dest = %s }\n", hclText(dest))
	}
	paths[slices.Index(paths, dest)] = config.CandidateArg
	check := `"haproxy", "-c"`
	for _, path := range paths {
		check += `, "-f", ` + hclText(path)
	}
	return fmt.Sprintf("  file {\n    dest  = %s\n    check = [%s]\n  }\n", hclText(dest), check)
}

// socket returns the path of the Runtime API. A new one is beside another socket, where SELinux allows it.
func (h *haproxyPlanner) socket(sections []conf.Section) (path string, exists bool) {
	dir := filepath.Dir(cmp.Or(h.PIDFile, "/run/haproxy.pid"))
	for _, s := range sections {
		for _, l := range s.Lines {
			if s.Kind != "global" || !l.Is("stats", "socket") || len(l.Words) < 3 || l.Opaque {
				continue
			}
			if path := strings.TrimPrefix(l.Words[2], "unix@"); filepath.IsAbs(path) {
				if option(l.Words, "level") == "admin" {
					return path, true
				}
				dir = filepath.Dir(path)
			}
		}
	}
	return filepath.Join(dir, "haproxy-lbsync.sock"), false
}

// reloadSetting returns a way to reload that works both for the running process and after a restart.
func (h *haproxyPlanner) reloadSetting(sections []conf.Section) (string, error) {
	// stablePath returns the path in an option, if it is absolute, and the same in both command
	// lines.
	stablePath := func(name string) string {
		value, _, _ := strings.Cut(option(h.argv, name), ",")
		differs := h.runningArgv != nil && option(h.runningArgv, name) != option(h.argv, name)
		if differs || !filepath.IsAbs(value) {
			return ""
		}
		return value
	}

	master := slices.Contains(h.argv, "-W") || slices.Contains(h.argv, "-Ws") ||
		slices.ContainsFunc(sections, func(s conf.Section) bool { return s.Kind == "global" && s.Has("master-worker") })
	masterSocket := stablePath("-S")
	pidFile := cmp.Or(h.PIDFile, stablePath("-p"))
	switch {
	case masterSocket != "":
		return "master = " + hclText(masterSocket), nil
	case master && pidFile != "":
		return "pid_file = " + hclText(pidFile), nil
	case h.unit.found:
		return fmt.Sprintf(`command = ["systemctl", "reload", %s]`, hclText(h.unit.name)), nil
	}
	return "", errors.New("haproxy runs without a master process, so it cannot be reloaded; start it with -W")
}
