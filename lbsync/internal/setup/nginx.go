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
	out, err := os.CreateTemp("", "gossip-lbsync-nginx-*") // command.Run keeps only the end of its output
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
	if said, err := command.Run(ctx, limit, argv); err != nil {
		if strings.Contains(said, "Permission denied") {
			return "", fmt.Errorf("nginx -T: %w", fs.ErrPermission)
		}
		return "", fmt.Errorf("nginx -T: %s", cmp.Or(command.Reason(said), err.Error()))
	}
	text, err := os.ReadFile(out.Name())
	return string(text), err
}

// planNginx plans for nginx, which gets two kinds of new files: the upstreams, and sites. The files
// of the user stay as they are.
func planNginx(ctx context.Context, f facts, dump func(context.Context, time.Duration, string) (string, error)) (*plan, error) {
	argv := strings.Fields(strings.Join(f.running, " ")) // nginx has one title in the place of its arguments
	if f.unit.found {
		env, err := readEnvironment(f.files, f.unit)
		if err != nil {
			return nil, err
		}
		argv = env.argv()
	}
	main := option(argv, "-c")
	text, err := dump(ctx, f.Timeout, main)
	if err != nil {
		return nil, fmt.Errorf("cannot read the present configuration: %w", err)
	}
	all, files := parseNginx(text)
	if len(files) == 0 {
		return nil, errors.New("nginx -T has printed no configuration")
	}
	pidFile := cmp.Or(f.PIDFile, f.unit.pidFile, strings.Join(arguments(all, "pid"), ""))
	if !filepath.IsAbs(pidFile) {
		return nil, fmt.Errorf("the PID file of nginx is unknown; set `pid` to an absolute path in %s", files[0])
	}
	dir := cmp.Or(f.Dir, filepath.Join(filepath.Dir(files[0]), "conf.d"))
	p := &plan{names: func(text []byte) []string {
		all, _ := parseNginx(string(text))
		return arguments(all, "upstream")
	}}
	target := newTarget{
		is: func(t config.Target) bool {
			return t.Nginx != nil && t.Nginx.Section == config.SectionHTTP && (t.Nginx.Main == main || t.Nginx.Main == files[0])
		},
		settings: fmt.Sprintf("  config = %s\n  file { dest = %s }\n  reload { pid_file = %s }\n",
			hclText(files[0]), hclText(filepath.Join(dir, "lbsync.conf")), hclText(pidFile)),
		member: func(string) (string, error) {
			p.needsHTTP = true
			return upstreamBlock(f.Request), nil
		},
	}
	enabled := func(pattern string) bool { return strings.HasSuffix(pattern, "sites-enabled/*") }
	if f.Dir == "" && slices.ContainsFunc(arguments(all, "include"), enabled) { // Debian reads it after conf.d
		dir = filepath.Join(filepath.Dir(files[0]), "sites-enabled")
	}
	// unread returns an error if nginx would ignore a planned file.
	unread := func(patterns []string) error {
		for _, c := range append([]change{p.generated}, p.balancer...) {
			deleted := c.old != nil && c.next == nil
			if !deleted && !includes(patterns, filepath.Dir(files[0]), c.path) {
				return fmt.Errorf("nginx does not read %s; include it in the http section of %s, or choose another directory with -dir", c.path, files[0])
			}
		}
		return nil
	}
	p.check = func(ctx context.Context, staged map[string]string) error {
		if staged != nil { // nginx reads files only at their places
			return nil
		}
		text, err := dump(ctx, f.Timeout, main)
		if err != nil {
			return err
		}
		_, now := parseNginx(text)
		return unread(now)
	}
	if f.Remove {
		return p, p.removeUpstream(f, target, all)
	}
	if err := p.extend(f, target); err != nil {
		return nil, err
	}
	is := func(name string) bool { return strings.EqualFold(name, f.Name) }
	if !slices.Contains(p.names(p.generated.old), f.Name) && (slices.ContainsFunc(arguments(all, "upstream"), is) || proxiesTo(all, f.Name)) {
		return nil, fmt.Errorf("nginx uses the name %s for other servers; choose another with -name", f.Name)
	}
	if err := p.sitesAt(f, all, dir).add(); err != nil {
		return nil, err
	}
	p.allowLongNames(f, all, dir)
	return p, unread(slices.Concat(files, arguments(all, "include")))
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

func (p *plan) removeUpstream(f facts, t newTarget, all []directive) error {
	if err := p.findTarget(f, t); err != nil || p.target.Kind == "" {
		return err
	}
	users, err := p.removeSites(f, all)
	if err != nil {
		return err
	}
	return p.retract(f, t, []string{upstreamBlock(f.Request)}, users)
}

// passes returns the directives that can send requests to an upstream.
func passes(all []directive) (found []directive) {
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
