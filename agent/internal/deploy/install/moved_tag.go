package install

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/internal/deploy/install/compose"
)

// This file finds out whether the installed tag names another build by now. It pulls no image, and
// changes nothing. It asks the registry with "docker manifest inspect", which has root's login, so
// the installer reads no credentials.

// registryWait limits the wait for a registry. After that, only the tag on the host counts.
const registryWait = 5 * time.Second

// tagMoved reports whether the host has installed a tag, and an image of it is known to have moved
// since, on the host or in its registry.
func (in Installer) tagMoved(ctx context.Context, tag string) bool {
	s, err := in.load()
	if err != nil || !in.has(s.record, s.Last.Order.ID()) || s.Release != tag {
		return false
	}
	if len(s.buildsOf(s.Last.Order.ID())) == 0 || in.checkDockerRuns(ctx) != nil {
		return false
	}

	// If Docker does not list the containers, the record applies.
	now, _ := in.listContainers(ctx, compose.ProjectLabel, s.Last.Expected.Project)
	in.adoptBuilds(ctx, &s, now)
	builds := s.buildsOf(s.Last.Order.ID())
	for name, installed := range builds {
		if found, err := in.image(ctx, name); err == nil && found.ID != installed.ID {
			return true
		}
	}

	ctx, cancel := context.WithTimeout(ctx, registryWait)
	defer cancel()
	for name, installed := range builds {
		if installed.Digest != "" && in.movedInRegistry(ctx, name, installed) {
			return true
		}
	}
	return false
}

// movedInRegistry reports whether a registry answers, and has another build under a name.
func (in Installer) movedInRegistry(ctx context.Context, name string, installed build) bool {
	now := in.manifests(ctx, name)
	isInstalled := func(m manifest) bool { return m.config() == installed.ID || m.Descriptor.Digest == installed.ID }
	if len(now) == 0 || slices.ContainsFunc(now, isInstalled) {
		return false
	}

	// With the image store of containerd, the ID can be the digest of an index of manifests. Docker
	// does not print that digest, so compare the content of the two indexes.
	if strings.HasSuffix(installed.Digest, installed.ID) {
		before := in.manifests(ctx, installed.Digest)
		return len(before) > 0 && !slices.EqualFunc(before, now, func(a, b manifest) bool { return a.config() == b.config() })
	}
	return true
}

// manifest is a part of the output of "docker manifest inspect --verbose", for one platform.
type manifest struct {
	Descriptor struct {
		Digest   string
		Platform struct{ OS string }
	}
	SchemaV2Manifest, OCIManifest struct{ Config struct{ Digest string } }
}

// config returns the digest that is the ID of the image in Docker's classic image store.
func (m manifest) config() string {
	return m.SchemaV2Manifest.Config.Digest + m.OCIManifest.Config.Digest
}

// manifests returns what a registry has under a name, or nil if that is not known.
func (in Installer) manifests(ctx context.Context, name string) (list []manifest) {
	inspect := func(options ...string) (string, error) {
		c := docker(slices.Concat([]string{"manifest", "inspect", "--verbose"}, options, []string{"--", name})...)
		c.Inherit = true // for credential helpers
		return in.System.Output(ctx, c)
	}
	text, err := inspect()
	if err != nil && in.isInsecureRegistry(ctx, name) {
		text, err = inspect("--insecure")
	}

	if !strings.HasPrefix(text, "[") { // an image for one platform
		text = "[" + text + "]"
	}
	if err != nil || json.Unmarshal([]byte(text), &list) != nil {
		return nil
	}
	// An attestation has no platform, and differs between builds of the same image.
	return where(list, func(m manifest) bool { return m.config() != "" && m.Descriptor.Platform.OS != "unknown" })
}

// isInsecureRegistry reports whether the user has turned off Docker's check of the certificate for the
// registry of an image. Unlike a pull, "docker manifest" does not read that setting of the daemon.
func (in Installer) isInsecureRegistry(ctx context.Context, name string) bool {
	var registries map[string]struct{ Secure bool }
	text, err := in.System.Output(ctx, docker("info", "--format", "{{json .RegistryConfig.IndexConfigs}}"))
	if err != nil || json.Unmarshal([]byte(text), &registries) != nil {
		return false
	}

	host, _, _ := strings.Cut(name, "/")
	registry, listed := registries[host]
	return listed && !registry.Secure
}
