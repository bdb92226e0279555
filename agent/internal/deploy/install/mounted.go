package install

import (
	"errors"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/deploy/install/compose"
	"github.com/gossip/gossip/agent/internal/deploy/install/plan"
	"github.com/gossip/gossip/agent/internal/deploy/rollout/force"
)

// This file relates the files of a release to the services that use them.

// nameInFolder returns the name of a mounted path in the folder of the project, or "". So it
// ignores the parents of that folder, which monitors mount.
func (in Installer) nameInFolder(source string) string {
	if name, err := filepath.Rel(in.folder(), source); err == nil && filepath.IsLocal(name) {
		return name
	}
	for dir := source; filepath.IsAbs(dir) && dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if samePath(dir, in.folder()) { // through a link
			return filepath.Join(".", strings.TrimPrefix(source, dir))
		}
	}
	return ""
}

// mountHas reports whether a mount shows a file. Both are names in the folder of the project. A
// service may mount the whole folder, the file itself, or a folder above the file.
func mountHas(source, name string) bool {
	return source == "." || source == name || strings.HasPrefix(name, source+string(filepath.Separator))
}

// addFiles adds digests of the files of a release to the Definition of each service that uses them,
// so that a changed file counts as a changed service. contents has the files by their names.
func (in Installer) addFiles(list compose.Services, contents map[string][]byte) {
	sums := map[string]string{}
	for name, data := range contents {
		if name == ".env" { // leave out the line RELEASE, which each tag changes
			data = []byte(compose.WithRelease(string(data), ""))
		}
		sums[name] = compose.Digest(string(data))
	}

	for i, s := range list {
		mounted := map[string]string{}
		for _, m := range s.Mounts {
			source := in.nameInFolder(m.Source)
			for name, sum := range sums {
				if mountHas(source, name) {
					mounted[name] = sum
				}
			}
		}

		d := &list[i].Definition
		d.Files = compose.Digest(mounted)
		// A restart applies a changed mounted file, but a changed env file requires a new container. So
		// env files count towards d.Settings, not d.Files.
		for _, path := range s.EnvFiles {
			d.Settings = compose.Digest(d.Settings, sums[in.nameInFolder(path)])
		}
	}
}

// losesMount reports whether the install detaches a mount: the container keeps a folder that is
// deleted, and an edited file that is replaced.
func (r *replacement) losesMount(c compose.Container, edited []string) bool {
	return slices.ContainsFunc(c.Mounts, func(m compose.Attachment) bool {
		name := r.nameInFolder(m.Origin())
		replacesEdit := slices.Contains(edited, name) && slices.Contains(r.order.change.Differing, name)
		return replacesEdit || r.emptiesFolder(name)
	})
}

// emptiesFolder reports whether the install deletes the last files in dir, and so dir itself.
func (r *replacement) emptiesFolder(dir string) bool {
	return r.order.change.Empties(dir) && slices.ContainsFunc(r.order.change.Removed(), func(name string) bool {
		return strings.HasPrefix(name, dir+string(filepath.Separator))
	})
}

// keepMountedFiles objects to a release that lacks a file or folder which one of its services still
// mounts. It also keeps such a file from being deleted, because Docker would put a folder in its
// place.
func (r *replacement) keepMountedFiles() error {
	if r.order.Files == "" { // the host returns to its own files
		return nil
	}

	const remedy = "add it to the release, remove the mount"
	removed := r.order.change.Removed()
	findings := r.order.findings
	for _, s := range r.active {
		for _, target := range slices.Sorted(maps.Keys(s.Mounts)) {
			name := r.nameInFolder(s.Mounts[target].Source)
			problem := "the release lacks " + name + ", which " + s.Name + " mounts"

			// The service mounts a folder that the release would leave empty.
			if r.emptiesFolder(name) {
				const isNew = true
				findings.Object(force.MissingMount, isNew, problem, remedy)
			}

			if !slices.Contains(removed, name) {
				continue
			}

			// The service mounts a file that the release would delete. If the installed release lacks the
			// file too, the problem is not new, and causes only a warning.
			installedFiles := r.state.Last.Checksums // nil if they are not known
			lackedBefore := installedFiles != nil && installedFiles[name] == ""
			findings.Object(force.MissingMount, !lackedBefore, problem, remedy)
			findings.Drift = append(findings.Drift, api.Drift{
				Part:   s.Name,
				Text:   problem + ", so the host has kept the earlier file",
				Remedy: "add the file to the release, or remove the mount",
			})
			if err := r.order.change.Keep(name); err != nil {
				return err
			}
		}
	}
	return nil
}

// keepFilesOfKeptContainers keeps the install from deleting files that are mounted by containers
// which the plan does not replace. Without these files, the containers could not start after the
// next boot.
func (r *replacement) keepFilesOfKeptContainers() (err error) {
	if r.order.Files == "" {
		return nil
	}
	removed := r.order.change.Removed()
	for _, c := range r.plan.Containers(plan.Keep, plan.Skip) {
		for _, m := range c.Mounts {
			if name := r.nameInFolder(m.Origin()); slices.Contains(removed, name) {
				err = errors.Join(err, r.order.change.Keep(name))
			}
		}
	}
	return public(err)
}

// checkComposeName objects to a release whose Compose file the host would ignore.
func (r *replacement) checkComposeName() {
	used := r.composeFiles()
	brings := func(path string) bool { return r.order.change.Checksums[r.nameInFolder(path)] != "" }
	if slices.ContainsFunc(used, brings) {
		return
	}

	for _, reference := range r.projectFiles().References() {
		used = append(used, reference.Path)
	}
	for _, name := range compose.DefaultNames() {
		if path := filepath.Join(r.folder(), name); brings(path) && !slices.Contains(used, path) {
			problem := "the release has " + name + ", but the host runs its own " + filepath.Base(r.Compose)
			const remedy = "rename the file in the release"
			isNew := slices.Contains(r.order.change.Differing, name)
			r.order.findings.Object(force.ComposeName, isNew, problem, remedy)
			r.order.findings.Drift = append(r.order.findings.Drift, api.Drift{Part: name, Text: problem, Remedy: remedy})
		}
	}
}
