package plugin

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/x/safefile"
)

const source = "gossip/gossip"

// versionNumber omits a suffix such as -dev: Terraform selects a prerelease only if the
// configuration names exactly that version.
var versionNumber = regexp.MustCompile(`^v?(\d+\.\d+\.\d+)`)

// installSelf installs the running program for the current user.
func installSelf(out io.Writer, version string) error {
	dir, err := pluginDir()
	if err != nil {
		return err
	}
	self, err := os.Executable()
	if err != nil {
		return err
	}
	program, err := os.ReadFile(self)
	if err != nil {
		return err
	}
	return install(out, dir, version, program)
}

// pluginDir returns a folder that Terraform and OpenTofu search without any configuration.
func pluginDir() (string, error) {
	if runtime.GOOS == "windows" {
		appData, err := os.UserConfigDir()
		return filepath.Join(appData, "terraform.d", "plugins"), err
	}
	home, err := os.UserHomeDir()
	if err != nil {
		return "", err
	}

	// OpenTofu ignores its logins below XDG_CONFIG_HOME as soon as ~/.terraform.d exists.
	usual := filepath.Join(home, ".terraform.d")
	if _, err := os.Stat(usual); err == nil || !hasXDGLogins() {
		return filepath.Join(usual, "plugins"), nil
	}

	if runtime.GOOS == "darwin" {
		return filepath.Join(home, "Library", "Application Support", "io.terraform", "plugins"), nil
	}
	data := os.Getenv("XDG_DATA_HOME")
	if !filepath.IsAbs(data) {
		data = filepath.Join(home, ".local", "share")
	}
	return filepath.Join(data, "terraform", "plugins"), nil
}

// hasXDGLogins reports whether OpenTofu has files below XDG_CONFIG_HOME that can contain logins.
// The file tofurc does not count, because ~/.terraform.d does not hide it.
func hasXDGLogins() bool {
	config := os.Getenv("XDG_CONFIG_HOME")
	if config == "" {
		return false
	}
	files, _ := os.ReadDir(filepath.Join(config, "opentofu")) // OpenTofu could not read it either
	return slices.ContainsFunc(files, func(f os.DirEntry) bool {
		return strings.HasSuffix(f.Name(), ".tfrc") || strings.HasSuffix(f.Name(), ".tfrc.json")
	})
}

// install writes the program into dir, in the layout of a filesystem mirror: once for Terraform,
// and once for OpenTofu. If it replaces another build of the same version, the checksums in lock
// files do not match, so it prints how to update them.
func install(out io.Writer, dir, version string, program []byte) error {
	match := versionNumber.FindStringSubmatch(version)
	if match == nil {
		return fmt.Errorf("the version %q has no number; build with one such as v1.2.3", version)
	}
	number := match[1]
	name := "terraform-provider-gossip_v" + number
	if runtime.GOOS == "windows" {
		name += ".exe"
	}

	replaced := false
	for _, registry := range []string{"registry.terraform.io", "registry.opentofu.org"} {
		path := filepath.Join(dir, registry, source, number, runtime.GOOS+"_"+runtime.GOARCH, name)
		if old, err := os.ReadFile(path); err == nil {
			if bytes.Equal(old, program) {
				continue // Windows cannot replace a program while it runs
			}
			replaced = true
		}

		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			return err
		}
		if err := safefile.Write(path, program, safefile.Options{Mode: 0o755}); err != nil {
			return err
		}
	}

	fmt.Fprintf(out, "Installed %s %s for Terraform and OpenTofu in %s\n", source, number, dir)
	if replaced {
		fmt.Fprintf(out, "This replaced another build of %s. In each configuration that has used "+
			"it, update the lock file\nwith terraform or tofu:\n"+
			"  terraform providers lock -fs-mirror=\"%s\" %s\n", number, dir, source)
	}
	return nil
}
