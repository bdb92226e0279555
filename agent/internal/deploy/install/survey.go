package install

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/internal/deploy/install/compose"
	"github.com/gossip/gossip/agent/internal/deploy/install/plan"
)

// This file collects the facts for the plan of an install with Compose.

// decide gathers the present containers, the last install and the wanted services, and sets r.plan:
// which containers to keep, replace or stop. It returns a RefusedError if the plan has objections
// that the order does not override. It changes nothing on the host.
func (r *replacement) decide(ctx context.Context) (err error) {
	if r.before, err = r.list(ctx); err != nil {
		return because("Docker does not list the containers", err)
	}
	r.resolveMounts()
	r.checkVariables(ctx)

	s := r.state
	in := plan.Input{
		Policy:        r.order.Policy,
		WithFiles:     r.order.change != nil,
		Release:       r.order.Release,
		NewTag:        r.newTag(),
		FromSnapshot:  r.saved != nil,
		Previous:      s.Last.Services,
		PreviousEnded: s.Last.Expected.Ended,
		Wanted:        r.active,
		Containers:    r.before,
		Attempted:     createdBy(r.before, r.order.Rollout, *s),
		Untouched:     r.untouched(ctx),
		MissingPaths:  r.missingPaths(),
		Declared:      r.inFiles,
		ComposeFiles:  r.composeFiles(),
		Released:      s.Released,
		ReleaseImages: r.knownImages(),
	}
	if in.WithFiles {
		if err := r.surveyFiles(ctx, &in); err != nil {
			return err
		}
	}

	r.plan = plan.Decide(in)
	r.order.findings.Add(r.plan.Findings)
	keepErr := r.keepFilesOfKeptContainers()
	return cmp.Or(keepErr, r.order.refusal(r.order.findings))
}

// resolveMounts adds what only the file system knows: which sources are folders, or links to the
// wanted ones.
func (r *replacement) resolveMounts() {
	for _, c := range r.before {
		wanted := r.compose.Mounts(c.Service())
		for i, m := range c.Mounts {
			if m.Type != "bind" {
				continue
			}
			info, err := os.Stat(m.Source)
			c.Mounts[i].Folder = err == nil && info.IsDir()
			if source := wanted[m.Target()].Source; filepath.IsAbs(source) && samePath(source, m.Source) {
				c.Mounts[i].Source = source
			}
		}
	}
}

// missingPaths returns the paths that services mount, and that neither the host nor the release has.
func (r *replacement) missingPaths() (paths []string) {
	var brought []string
	if r.order.change != nil {
		brought = slices.Collect(maps.Keys(r.order.change.After()))
	}

	for _, s := range r.active {
		for _, m := range s.Mounts {
			path := m.SourceOf(r.order.Release)
			if !filepath.IsAbs(path) {
				continue // a volume
			}
			_, err := os.Stat(path)
			inRelease := func(name string) bool { return mountHas(r.nameInFolder(path), name) }
			if errors.Is(err, fs.ErrNotExist) && !slices.ContainsFunc(brought, inRelease) {
				paths = append(paths, path)
			}
		}
	}
	return paths
}

// surveyFiles completes the input of the plan for an install that writes or removes files of a release.
// The plan finds changed services by their definitions: digests of their settings and mounted files.
// in.Wanted gets the definitions after the install, and in.History those of the present containers.
func (r *replacement) surveyFiles(ctx context.Context, in *plan.Input) error {
	r.checkComposeName()
	if err := r.keepMountedFiles(); err != nil {
		return public(err)
	}

	// r.saved is set if a rollback or repair uses the settings of an earlier install in place of the
	// files. Those settings come with their definitions.
	if r.saved == nil {
		r.addFiles(in.Wanted, r.order.change.After())
	}

	in.History = r.state.History.At(time.Now(), r.before)
	resources := r.compose.Resources()
	r.correctHistory(ctx, in, resources)
	return r.reconcileResources(ctx, in.History, resources)
}

// correctHistory makes in.History describe the containers that exist. The saved history does not if
// the user has created them, or if the version of Compose has changed.
func (r *replacement) correctHistory(ctx context.Context, in *plan.Input, resources []compose.Resource) {
	s := r.state
	var edited []string // the files that were changed on the host since the last install
	if s.current() {
		edited = r.edits(s.Last).Find()
	}

	switch {
	case r.saved != nil:
		// Saved settings apply, so the present files do not matter.
	case !s.signed.Active:
		r.beginHistory(ctx, in)
	case in.History.Disagrees(in.Wanted, resources):
		// The definitions differ, but the only cause may be that another version of Compose resolves
		// the same files differently. If the files are still those of the last install, let the present
		// Compose resolve them, so that only real changes remain.
		filesUnchanged := s.current() && len(edited) == 0 && !r.editedSinceInstall()
		if filesUnchanged {
			r.rebase(ctx, in)
		}
	}

	// Containers that the user has created from edited files have other definitions than recorded.
	r.noteEdits(ctx, in.History, edited)
}

// beginHistory is for the host's first release with files. No definitions are saved for the containers
// yet, so it derives them from the host's own files. It also notes the running tag, for a rollback.
func (r *replacement) beginHistory(ctx context.Context, in *plan.Input) {
	in.History = r.state.History.OfResources().At(time.Now(), r.before)
	present := r.rebase(ctx, in)
	r.state.signed.Ran = r.runningTag(present)

	// The previous services are those that have been started, or that the last install had.
	started := r.before.Where(compose.Container.Started).Services()
	in.Previous = present.Named(append(started, in.Previous.Names()...)...)
}

// reconcileResources compares the networks and volumes of the release with those on the host. Docker
// cannot change an existing one, so each that differs is added to r.existing, to be used as it is.
func (r *replacement) reconcileResources(ctx context.Context, history plan.History, resources []compose.Resource) error {
	for _, resource := range resources {
		identity, err := r.identify(ctx, resource, history)
		if err != nil {
			return because("Docker does not show the "+resource.String(), err)
		}
		differs := history.Reconcile(resource, identity, r.order.findings)
		if differs {
			r.existing = append(r.existing, resource)
		}
	}
	return nil
}

// readPresent resolves the files from before the install. It returns nothing if Compose cannot read
// them.
func (r *replacement) readPresent(ctx context.Context) (compose.Services, []compose.Resource) {
	p, err := r.readProject(ctx)
	if err != nil {
		return nil, nil
	}
	present, err := p.compose.Defined(ctx)
	if err != nil {
		return nil, nil
	}
	r.addFiles(present, r.order.change.Before())
	return present, p.compose.Resources()
}

// rebase replaces the saved definitions with those of readPresent, and returns these services.
func (r *replacement) rebase(ctx context.Context, in *plan.Input) compose.Services {
	present, resources := r.readPresent(ctx)
	in.History.Rebase(present, resources, r.before)
	last := r.state.Last.Services // a rollback returns to these
	for i := range last {
		if found := present.Named(last[i].Name); len(found) > 0 {
			last[i].Definition = found[0].Definition
		}
	}
	in.Previous = last
	return present
}

// editedSinceInstall reports whether a file of the project has changed after the last install.
// Unlike checksums, this covers the host's own files, and installs that have saved no checksums.
func (in Installer) editedSinceInstall() bool {
	record, err := os.Stat(in.path(recordFile))
	paths := append(in.composeFiles(), in.envFile())
	for _, r := range in.projectFiles().References() {
		paths = append(paths, r.Path)
	}
	return err != nil || slices.ContainsFunc(paths, func(path string) bool {
		changed, err := changeTime(path)
		return err == nil && changed.After(record.ModTime())
	})
}

// noteEdits corrects the history of containers that do not have the files of a release: those that
// the user has created from edited files, and those whose mount this install detaches.
func (r *replacement) noteEdits(ctx context.Context, h plan.History, edited []string) {
	byHand := r.before.Where(func(c compose.Container) bool { return c.Created.After(r.state.Last.Expected.Ended) })
	if len(edited) > 0 && len(byHand) > 0 { // the user has applied the edit
		present, _ := r.readPresent(ctx)
		for _, s := range present {
			for _, id := range byHand.Of(s.Name).IDs() {
				h.Containers[id] = s.Definition
			}
		}
	}

	for _, c := range r.before {
		if has := h.Containers[c.ID]; has.Known() && r.losesMount(c, edited) {
			has.Files = "detached" // equals no digest, so the container counts as outdated
			h.Containers[c.ID] = has
		}
	}
}

// identify returns a digest that changes when the user recreates a network or volume. It returns ""
// if the host lacks the resource, or if the history shows that it cannot differ from the release.
func (in Installer) identify(ctx context.Context, r compose.Resource, h plan.History) (string, error) {
	if !h.MayDiffer(r) {
		return "", nil
	}
	names, err := in.System.Output(ctx, docker(r.Kind, "ls", "--format", "{{.Name}}"))
	if err != nil || !slices.Contains(strings.Split(names, "\n"), r.Name) {
		return "", err
	}

	var found [1]struct { // a volume has no ID
		ID, Driver      string
		Labels, Options map[string]string
	}
	err = in.inspect(ctx, &found, r.Kind, r.Name)
	return compose.Digest(found[0].ID, found[0].Driver, fmt.Sprint(found[0].Labels, found[0].Options)), err
}
