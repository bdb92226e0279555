package setup

import (
	"context"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gossip/gossip/lbsync/internal/config"
)

// Unused returns the backends or upstreams of a target to which nothing sends requests. That
// happens if a configuration tool replaces the frontend or site that init has added. It returns
// none if it cannot know: with a template, unreadable files, or a destination that is chosen for
// each request. It sends no request through the load balancer, because it cannot know which one is
// harmless.
func Unused(ctx context.Context, t config.Target) []string {
	switch {
	case t.Files[0].Template != "":
		// With a template, this cannot be known.
	case t.HAProxy != nil:
		return serviceFacts(ctx, t).unusedBackends(t)
	case t.Nginx != nil:
		if text, err := dumpNginx(ctx, t.Files[0].Timeout, t.Nginx.Main); err == nil {
			return unusedUpstreams(text, t)
		}
	}
	return nil
}

// unusedBackends returns the backends of the target that no rule in the files of the running
// HAProxy selects. It returns none if that process does not read the generated file, or if not all
// of its files can be found and read.
func (f facts) unusedBackends(t config.Target) (unused []string) {
	relative := func(path string) bool { return !filepath.IsAbs(path) }
	if !reads(f.runningArgv, filepath.Clean(t.Files[0].Dest)) || slices.ContainsFunc(sources(f.runningArgv), relative) {
		return nil
	}
	planner := &haproxyPlanner{facts: f, argv: f.runningArgv}
	sections, err := planner.sections("")
	if err != nil {
		return nil
	}

	used := map[string]bool{}
	for _, s := range sections {
		for _, line := range s.Lines {
			if len(line.Words) > 1 && (line.Is("use_backend") || line.Is("default_backend")) {
				if strings.ContainsAny(line.Words[1], "%$") && line.Words[1] != routedBackend {
					return nil // the name is computed, so any backend may be used
				}
				used[line.Words[1]] = true
			}
		}
	}

	for _, b := range t.HAProxy.Backends {
		if !used[b.Name] && !isNumbered(t, b.Name) {
			unused = append(unused, b.Name)
		}
	}
	return unused
}

// unusedUpstreams returns the upstreams of the target that no directive in the output of "nginx -T"
// uses.
func unusedUpstreams(text string, t config.Target) (unused []string) {
	all, _ := parseNginx(text)
	used := map[string]bool{}
	for _, d := range passDirectives(all) {
		used[strings.ToLower(hostOf(d.words[1]))] = true
	}
	for _, u := range t.Nginx.Upstreams {
		if !used[strings.ToLower(u.Name)] && !used[""] { // "" is a variable
			unused = append(unused, u.Name)
		}
	}
	return unused
}
