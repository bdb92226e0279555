// Command release builds the files of a release: archives, packages, container images, the
// Terraform provider, the list of dependencies, and checksums. It runs in its own directory. Two
// builds of one commit with the same Go version are identical. With -site, it builds the manual's web
// pages instead.
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"
)

// root is the top directory of the repository.
const root = "../.."

const allPlatforms = "linux/amd64,linux/arm64,linux/armv7,darwin/amd64,darwin/arm64,windows/amd64,windows/arm64"

// release is one release that is being built.
type release struct {
	version string    // such as 1.2.3
	commit  string    // ends in -dirty if files have changed since
	time    time.Time // of the commit; every file in archives and packages has it
	work    string    // temporary files: programs of each platform, and texts
	out     string
	manual  []entry
}

func main() {
	version := flag.String("version", "", "`VERSION`, such as 1.2.3")
	out := flag.String("out", "", "empty `DIRECTORY` for the files")
	platforms := flag.String("platforms", allPlatforms, "comma-separated `LIST` of systems and architectures")
	forTests := flag.Bool("for-tests", false, "omit the commit, its time and the text of the pages")
	site := flag.Bool("site", false, "write only the manual, as web pages")
	flag.Parse()

	var err error
	if *site {
		err = buildSite(root, *version, *out)
	} else {
		err = build(*version, *out, *platforms, *forTests)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "release:", err)
		os.Exit(1)
	}
}

func build(version, out, platforms string, forTests bool) error {
	r, err := newRelease(version, out)
	if err != nil {
		return err
	}
	if forTests {
		err = r.keepOnlyProduct()
	}
	if err == nil {
		err = r.build(platforms)
	}
	return errors.Join(err, os.RemoveAll(r.work))
}

// keepOnlyProduct lets the files of the release change only with what a host can execute. A long run
// then need not repeat its journeys after each commit, or after a change of a page that they do not
// follow.
func (r *release) keepOnlyProduct() error {
	r.commit = strings.Repeat("0", 40)
	r.time = time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)
	for i, e := range r.manual {
		if strings.HasSuffix(e.name, ".md") || strings.HasPrefix(e.name, "docs/images/") {
			r.manual[i].source = r.text("page")
		}
	}
	return r.writeText("page", "A release for tests has no manual.\n")
}

// checkEmpty accepts a directory without files, or one that does not exist yet.
func checkEmpty(dir string) error {
	if files, err := os.ReadDir(dir); err == nil && len(files) > 0 {
		return fmt.Errorf("%s is not empty", dir)
	}
	return nil
}

var semver = regexp.MustCompile(`^\d+\.\d+\.\d+(-[0-9A-Za-z.-]+)?$`)

// newRelease checks the arguments, reads the commit, and prepares the manual in a temporary
// directory. After a success, the caller must remove that directory, release.work.
func newRelease(version, out string) (*release, error) {
	r := &release{version: strings.TrimPrefix(version, "v"), out: out}
	if !semver.MatchString(r.version) {
		return nil, fmt.Errorf("the version is %q; want one such as 1.2.3 in agent/x/buildinfo/VERSION, or in VERSION=", version)
	}
	if err := checkEmpty(out); err != nil {
		return nil, err
	}

	var err error
	if r.commit, err = output("git", "describe", "--always", "--dirty", "--abbrev=40", "--exclude=*"); err != nil {
		return nil, err
	}
	stamp, err := output("git", "log", "-1", "--format=%ct")
	if err != nil {
		return nil, err
	}
	seconds, err := strconv.ParseInt(stamp, 10, 64)
	if err != nil {
		return nil, fmt.Errorf("time of the commit: %w", err)
	}
	r.time = time.Unix(seconds, 0).UTC()

	if r.manual, err = manual(root); err != nil {
		return nil, err
	}
	if r.work, err = os.MkdirTemp("", "gossip-release-"); err != nil {
		return nil, err
	}
	if err := r.linkToRepository(); err != nil {
		return nil, errors.Join(err, os.RemoveAll(r.work))
	}
	return r, nil
}

// build writes all files of the release for a list of platforms, such as
// "linux/amd64,darwin/arm64".
func (r *release) build(list string) error {
	var platforms []platform
	for name := range strings.SplitSeq(list, ",") {
		system, arch, ok := strings.Cut(name, "/")
		if !ok {
			return fmt.Errorf("platform %q: want one such as linux/amd64", name)
		}
		platforms = append(platforms, platform{system, arch})
	}

	// The programs for this host are always needed, because they print the help texts.
	host := platform{runtime.GOOS, runtime.GOARCH}
	for _, p := range platforms {
		if err := r.compile(p); err != nil {
			return err
		}
	}
	if !slices.Contains(platforms, host) {
		if err := r.compile(host); err != nil {
			return err
		}
	}

	modules, err := r.dependencies(platforms)
	if err != nil {
		return err
	}
	if err := errors.Join(r.writeTexts(host), r.writeLicenses(modules)); err != nil {
		return err
	}

	for _, p := range platforms {
		if err := errors.Join(r.archive(p), r.provider(p)); err != nil {
			return err
		}
		if p.system == "linux" {
			if err := r.packages(p); err != nil {
				return err
			}
		}
		if slices.Contains(imagePlatforms, p) {
			if err := r.image(p); err != nil {
				return fmt.Errorf("image for %s: %w", p, err)
			}
		}
	}

	// The checksums come last, because they cover all other files.
	return errors.Join(r.providerManifest(), r.writeSPDX(modules), writeSums(r.out, "SHA256SUMS"))
}

// platform is an operating system and an architecture: those of Go, or armv7.
type platform struct{ system, arch string }

func (p platform) String() string { return p.system + "_" + p.arch }

// file returns the name of the file of a program.
func (p platform) file(program string) string {
	if p.system == "windows" {
		return program + ".exe"
	}
	return program
}

// programs are the packages of the programs, by the names of their files.
var programs = map[string]string{
	"gossip":                    "./agent/cmd/gossip",
	"gossip-lbsync":             "./lbsync/cmd/gossip-lbsync",
	"terraform-provider-gossip": "./terraform-provider/cmd/terraform-provider-gossip",
}

// compile builds the programs for a platform. It uses the flags of "make build", so that both share
// the compiler's cache.
func (r *release) compile(p platform) error {
	fmt.Fprintln(os.Stderr, "release: compiling for", p)
	arch := p.arch
	arm := ""
	if arch == "armv7" {
		arch = "arm"
		arm = "7"
	}

	cmd := exec.Command("go", "build", "-trimpath", "-buildvcs=false",
		"-ldflags", fmt.Sprintf("-s -w -X main.version=v%s -X main.commit=%s", r.version, r.commit), "-o", r.dir(p)+"/")
	for _, pkg := range programs {
		cmd.Args = append(cmd.Args, pkg)
	}
	cmd.Dir = root
	cmd.Stderr = os.Stderr
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0", "GOWORK=", "GOFLAGS=", "GOOS="+p.system, "GOARCH="+arch, "GOARM="+arm)
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("build for %s: %w", p, err)
	}
	return nil
}

// dir returns the directory with the programs of a platform.
func (r *release) dir(p platform) string { return filepath.Join(r.work, p.String()) }

// program returns the path of a program that compile has built.
func (r *release) program(p platform, name string) string {
	return filepath.Join(r.dir(p), p.file(name))
}

// text returns the path of a text for all platforms.
func (r *release) text(name string) string { return filepath.Join(r.work, name) }

// output runs a program in the top directory and returns what it prints.
func output(name string, args ...string) (string, error) {
	cmd := exec.Command(name, args...)
	cmd.Dir = root
	cmd.Stderr = os.Stderr
	cmd.Env = append(os.Environ(), "GOWORK=", "GOFLAGS=")
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w", strings.Join(cmd.Args, " "), err)
	}
	return strings.TrimSpace(string(out)), nil
}
