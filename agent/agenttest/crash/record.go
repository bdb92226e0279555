//go:build linux && (amd64 || arm64)

package crash

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// dirVariable passes the folder to the traced process.
const dirVariable = "GOSSIP_CRASH_DIR"

// confirmFD is the descriptor on which the traced process writes its confirmations.
const confirmFD = 3

// test implements Test, and runs in two processes. The original process repeats the test in a
// traced child. The child, in which dirVariable is set, only calls work, and work calls confirm
// after each change that it has saved. The original process records images, which are the files
// that a crash at some moment would leave, and calls check for each image.
func test(t *testing.T, work func(dir string, confirm func()), check func(*testing.T, Image)) {
	t.Helper()
	if dir := os.Getenv(dirVariable); dir != "" {
		confirmations := os.NewFile(confirmFD, "confirmations")
		work(dir, func() {
			if _, err := confirmations.WriteString("."); err != nil {
				t.Fatal(err)
			}
		})
		t.SkipNow() // only the original process checks the images
	}

	base, err := filepath.EvalSymlinks(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	d := newDisk(filepath.Join(base, "work"))
	if err := os.Mkdir(d.root, 0o700); err != nil {
		t.Fatal(err)
	}
	record(t, d, base)

	// Work that confirms nothing, or hardly changes the folder, would test nothing.
	if d.confirmed == 0 || len(d.images) < 3 {
		t.Fatalf("the work has %d confirmations and %d images", d.confirmed, len(d.images))
	}
	t.Logf("%d images, %d confirmations", len(d.images), d.confirmed)

	for i, im := range d.images {
		dir := filepath.Join(base, fmt.Sprint(i))
		if err := im.files.write(dir); err != nil {
			t.Fatal(err)
		}
		passed := t.Run(im.name, func(t *testing.T) {
			check(t, Image{Dir: dir, Confirmed: im.confirmed, PowerFailure: im.powerFailure})
		})
		if !passed {
			t.Fatalf("after %d confirmations, the folder had %s", im.confirmed, im.files)
		}
	}
}

// record runs the current test again in a traced process, and collects its images in d. The output
// of that process goes to a file in the folder base.
func record(t *testing.T, d *disk, base string) {
	t.Helper()
	output, err := os.Create(filepath.Join(base, "output"))
	if err != nil {
		t.Fatal(err)
	}
	defer output.Close()

	program, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	// -test.run matches each level of a subtest's name separately, so each needs its anchors.
	name := "^" + strings.ReplaceAll(regexp.QuoteMeta(t.Name()), "/", "$/^") + "$"
	cmd := exec.Command(program, "-test.run="+name, "-test.timeout=2m")
	cmd.Env = append(os.Environ(), dirVariable+"="+d.root)
	cmd.Stdout = output
	cmd.Stderr = output
	cmd.ExtraFiles = []*os.File{output} // becomes confirmFD

	traced, err := trace(cmd, d)
	switch {
	case !traced:
		t.Skip("cannot trace a process:", err)
	case err != nil:
		text, _ := os.ReadFile(output.Name())
		t.Fatalf("%v\n%s", err, text)
	}
}
