package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/lbsync/internal/command"
	"github.com/gossip/gossip/lbsync/internal/config"
)

// dumpNginx validates the configuration of nginx, and returns it with all included files. An empty
// main means the default of nginx.
func dumpNginx(ctx context.Context, limit time.Duration, main string) (string, error) {
	if _, err := exec.LookPath("nginx"); err != nil {
		return "", errors.New("nginx is not in PATH; use sudo, or link it into /usr/local/sbin")
	}

	// Let a shell redirect the dump to a file, because command.Run keeps only the end of the
	// output.
	out, err := os.CreateTemp("", "gossip-lbsync-nginx-*")
	if err != nil {
		return "", err
	}
	defer func() {
		_ = out.Close()
		_ = os.Remove(out.Name())
	}()

	argv := []string{"sh", "-c", `exec "$@" >"$0"`, out.Name(), "nginx", "-T", "-q"}
	if main != "" {
		argv = append(argv, "-c", main)
	}
	if output, err := command.Run(ctx, limit, argv); err != nil {
		if strings.Contains(output, "Permission denied") {
			return "", fmt.Errorf("nginx -T: %w", fs.ErrPermission)
		}
		return "", fmt.Errorf("nginx -T: %s", cmp.Or(command.Reason(output), err.Error()))
	}
	text, err := os.ReadFile(out.Name())
	return string(text), err
}

// planNginx plans the changes that add the service to nginx, or remove it. nginx gets two kinds of
// new files: the upstreams, and sites. The files of the user stay as they are. dump is dumpNginx,
// except in tests.
func planNginx(ctx context.Context, f facts, dump func(context.Context, time.Duration, string) (string, error)) (*plan, error) {
	mainFlag, err := f.nginxConfigFlag()
	if err != nil {
		return nil, err
	}
	text, err := dump(ctx, f.Timeout, mainFlag)
	if err != nil {
		return nil, fmt.Errorf("cannot read the present configuration: %w", err)
	}
	all, files := parseNginx(text)
	if len(files) == 0 {
		return nil, errors.New("nginx -T has printed no configuration")
	}

	mainPath := files[0]

	// Describe the target that gossip-lbsync needs for this nginx.
	pidFile := cmp.Or(f.PIDFile, f.unit.pidFile, strings.Join(arguments(all, "pid"), ""))
	if !filepath.IsAbs(pidFile) {
		return nil, fmt.Errorf("the PID file of nginx is unknown; set `pid` to an absolute path in %s", mainPath)
	}
	dir := cmp.Or(f.Dir, filepath.Join(filepath.Dir(mainPath), "conf.d"))
	p := &plan{backendNames: upstreamNames}
	target := targetSpec{
		matches: func(t config.Target) bool {
			forHTTP := t.Nginx != nil && t.Nginx.Section == config.SectionHTTP
			return forHTTP && (t.Nginx.Main == mainFlag || t.Nginx.Main == mainPath)
		},
		settings: fmt.Sprintf("  config = %s\n  file { dest = %s }\n  reload { pid_file = %s }\n",
			hclText(mainPath), hclText(filepath.Join(dir, "lbsync.conf")), hclText(pidFile)),
		memberBlock: func(string) (string, error) {
			p.needsHTTP = true
			return upstreamBlock(f.Request), nil
		},
	}

	// After the files are written, nginx must accept them, and list them in its dump.
	p.check = func(ctx context.Context, staged map[string]string) error {
		if staged != nil { // nginx cannot check temporary copies of included files
			return nil
		}
		text, err := dump(ctx, f.Timeout, mainFlag)
		if err != nil {
			return err
		}
		_, filesRead := parseNginx(text)
		return p.checkIncluded(filesRead, mainPath)
	}

	if f.Remove {
		return p, p.removeUpstream(f, target, all)
	}

	if err := p.addUpstream(f, target, all); err != nil {
		return nil, err
	}

	// The sites of init must be read last. Debian reads sites-enabled after conf.d.
	siteDir := dir
	isSitesEnabled := func(pattern string) bool { return strings.HasSuffix(pattern, "sites-enabled/*") }
	if f.Dir == "" && slices.ContainsFunc(arguments(all, "include"), isSitesEnabled) {
		siteDir = filepath.Join(filepath.Dir(mainPath), "sites-enabled")
	}
	if err := p.sitesAt(f, all, siteDir).add(); err != nil {
		return nil, err
	}
	p.allowLongNames(f, all, siteDir)
	p.recordBlocks(f, []string{upstreamBlock(f.Request)})
	return p, p.checkIncluded(slices.Concat(files, arguments(all, "include")), mainPath)
}

// nginxConfigFlag returns the path after -c in the command line of nginx, or "" if there is none.
// It uses the command line of the systemd unit, or else that of the running process.
func (f facts) nginxConfigFlag() (string, error) {
	if !f.unit.found {
		// A running nginx has one title in the place of its arguments, so split that into words.
		argv := strings.Fields(strings.Join(f.runningArgv, " "))
		return option(argv, "-c"), nil
	}
	env, err := readEnvironment(f.files, f.unit)
	if err != nil {
		return "", err
	}
	return option(env.argv(), "-c"), nil
}

// upstreamNames returns the names of the upstreams in a file of nginx.
func upstreamNames(text []byte) []string {
	all, _ := parseNginx(string(text))
	return arguments(all, "upstream")
}

// addUpstream adds the upstream to the configuration of gossip-lbsync. A new upstream must not take
// a name that the directives of nginx already use.
func (p *plan) addUpstream(f facts, target targetSpec, all []directive) error {
	if err := p.addToConfig(f, target); err != nil {
		return err
	}
	if slices.Contains(upstreamNames(p.generated.old), f.Name) {
		return nil // the upstream is not new
	}

	sameName := func(name string) bool { return strings.EqualFold(name, f.Name) }
	if slices.ContainsFunc(arguments(all, "upstream"), sameName) || proxiesTo(all, f.Name) {
		return fmt.Errorf("nginx uses the name %s for other servers; choose another with -name", f.Name)
	}
	return nil
}

// checkIncluded returns an error if nginx would ignore a planned file. patterns are the paths and
// include patterns that nginx reads.
func (p *plan) checkIncluded(patterns []string, mainPath string) error {
	for _, c := range append([]change{p.generated}, p.balancer...) {
		deleted := c.old != nil && c.next == nil
		if !deleted && !includes(patterns, filepath.Dir(mainPath), c.path) {
			return fmt.Errorf("nginx does not read %s; include it in the http section of %s, "+
				"or choose another directory with -dir", c.path, mainPath)
		}
	}
	return nil
}

// includes reports whether a path matches one of the arguments of include, which are relative to dir.
func includes(patterns []string, dir, path string) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool {
		if !filepath.IsAbs(pattern) {
			pattern = filepath.Join(dir, pattern)
		}
		pattern = filepath.Clean(pattern)
		ok, _ := filepath.Match(strings.ReplaceAll(pattern, "[!", "[^"), path)
		return ok || pattern == path
	})
}

// removeUpstream plans a removal: first of the sites, and then of the upstream in the configuration
// of gossip-lbsync. It plans nothing if no target has the upstream.
func (p *plan) removeUpstream(f facts, t targetSpec, all []directive) error {
	if err := p.findTarget(f, t); err != nil || p.target.Kind == "" {
		return err
	}
	users, err := p.removeSites(f, all)
	if err != nil {
		return err
	}
	return p.removeFromConfig(f, t, []string{upstreamBlock(f.Request)}, users)
}

// passDirectives returns the directives that can send requests to an upstream.
func passDirectives(all []directive) (found []directive) {
	for _, module := range []string{"proxy", "fastcgi", "grpc", "memcached", "scgi", "uwsgi"} {
		found = append(found, findAll(all, module+"_pass")...)
	}
	return slices.DeleteFunc(found, func(d directive) bool { return len(d.words) < 2 })
}

// proxiesTo reports whether a directive passes requests to an upstream or host of that name.
func proxiesTo(list []directive, name string) bool {
	return slices.ContainsFunc(arguments(list, "proxy_pass"), func(url string) bool {
		return strings.EqualFold(hostOf(url), name)
	})
}

// hostOf returns the upstream or host in the argument of a directive such as proxy_pass, up to its
// first variable.
func hostOf(url string) string {
	if _, rest, ok := strings.Cut(url, "://"); ok {
		url = rest
	}
	if end := strings.IndexAny(url, ":/$"); end >= 0 {
		return url[:end]
	}
	return url
}
