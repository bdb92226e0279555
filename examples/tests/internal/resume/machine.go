package resume

import (
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// setting matches the variables that change what Go builds, or what the tests do.
var setting = regexp.MustCompile(`^(GO|CGO_|TF_|WINE)`)

// cachedPrograms are the programs, images of hosts and earlier releases that the scripts in .ci
// install into their cache.
var cachedPrograms = []string{"*/bin/*", "*/tofu", "*/var/lib/dpkg/status", "*.tar", "*/*.deb"}

// Machine returns the facts outside the tree: Go, the kernel, the user, the settings in the
// environment, Debian's packages, and the programs in the PATH and in the cache.
func Machine(cache string) (Facts, error) {
	goVersion, err := output("", "go", "env", "GOVERSION")
	if err != nil {
		return nil, err
	}
	kernel, err := output("", "uname", "-rm")
	if err != nil {
		return nil, err
	}
	settings := slices.DeleteFunc(os.Environ(), func(variable string) bool { return !setting.MatchString(variable) })
	slices.Sort(settings)

	facts := Facts{
		"the version of Go": goVersion,
		"the kernel":        kernel,
		"the user":          strconv.Itoa(os.Geteuid()),
		"the environment":   checksum(settings...),
	}
	addPrograms(facts, cache)
	return facts, addPackages(facts)
}

func addPrograms(facts Facts, cache string) {
	// The first folder of the PATH wins, so it comes last.
	for _, folder := range slices.Backward(filepath.SplitList(os.Getenv("PATH"))) {
		addFiles(facts, "program ", folder, "*")
	}
	for _, pattern := range cachedPrograms {
		addFiles(facts, "cached ", cache, pattern)
	}
}

// addFiles identifies files by size and time. Their content would take minutes to read.
func addFiles(facts Facts, prefix, folder, pattern string) {
	files := os.DirFS(folder)
	names, _ := fs.Glob(files, pattern) // fails only for a malformed pattern
	for _, name := range names {
		if info, err := fs.Stat(files, name); err == nil && info.Mode().IsRegular() {
			facts[prefix+name] = fmt.Sprint(info.Size(), " ", info.ModTime().Unix())
		}
	}
}

// addPackages covers libraries and modules, which are in no PATH.
func addPackages(facts Facts) error {
	if program, _ := exec.LookPath("dpkg-query"); program == "" {
		return nil
	}
	list, err := output("", "dpkg-query", "--show")
	for line := range strings.Lines(list) {
		name, version, _ := strings.Cut(strings.TrimSpace(line), "\t")
		facts["package "+name] = version
	}
	return err
}

// output runs a program in a directory, and returns what it prints.
func output(dir, program string, args ...string) (string, error) {
	var log strings.Builder
	cmd := exec.Command(program, args...)
	cmd.Dir = dir
	cmd.Stderr = &log
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w\n%s", cmd, err, &log)
	}
	return strings.TrimSpace(string(out)), nil
}
