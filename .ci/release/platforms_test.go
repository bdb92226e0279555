//go:build long

package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
)

// TestRelease builds a release for this architecture twice. The journeys install its packages.
func TestRelease(t *testing.T) {
	var sums [2]string
	for i := range sums {
		out := t.TempDir()
		check(t, build("1.2.3", out, "linux/"+runtime.GOARCH, false))
		text, err := os.ReadFile(filepath.Join(out, "SHA256SUMS"))
		check(t, err)
		sums[i] = string(text)
	}
	if sums[0] != sums[1] {
		t.Errorf("two builds differ:\n%s\n%s", sums[0], sums[1])
	}
	if image := "gossip_1.2.3_image_" + runtime.GOARCH + ".tar"; !strings.Contains(sums[0], image) {
		t.Errorf("the checksums lack %s:\n%s", image, sums[0])
	}
}

// TestTestsCompile checks the types for each shipped platform. "make check" takes only two.
func TestTestsCompile(t *testing.T) {
	program := filepath.Join(t.TempDir(), "typecheck")
	if out, err := exec.Command("go", "build", "-o", program, "./typecheck").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}

	for platform := range strings.SplitSeq(allPlatforms, ",") {
		t.Run(platform, func(t *testing.T) {
			_, err := output(program, platform)
			check(t, err)
		})
	}
}
