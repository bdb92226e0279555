package filelock_test

import (
	"bufio"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/gossip/gossip/agent/internal/system/wine"
	"github.com/gossip/gossip/agent/x/filelock"
)

func TestOneOwner(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	path := filepath.Join(dir, "snap")
	first, err := filelock.Acquire(path, "agent web-1, PID 1")
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	names := []string{path}
	if link := filepath.Join(dir, "link"); !wine.Running() && os.Symlink(path, link) == nil { // Wine lacks CreateSymbolicLink
		names = append(names, link)
	}
	for _, name := range names {
		var held *filelock.HeldError
		if _, err := filelock.Acquire(name, "agent web-2"); !errors.As(err, &held) || held.Owner != "agent web-1, PID 1" || held.Path != name {
			t.Errorf("Acquire(%s) of a second agent = %v", name, err)
		}
	}
	if err := first.Release(); err != nil {
		t.Fatal(err)
	}
	second, err := filelock.Acquire(path, "web-2")
	if err != nil {
		t.Fatalf("Acquire after Release = %v", err)
	}
	if err := second.Release(); err != nil {
		t.Error(err)
	}
}

// TestEndsWithTheProcess: a process that is killed leaves no lock.
func TestEndsWithTheProcess(t *testing.T) {
	t.Parallel()
	if path := os.Getenv("FILELOCK_TEST_PATH"); path != "" { // in the second process
		if _, err := filelock.Acquire(path, "other process"); err != nil {
			t.Fatal(err)
		}
		_, _ = os.Stdout.WriteString("locked\n")
		_, _ = io.ReadAll(os.Stdin) // until killed
		return
	}
	path := filepath.Join(t.TempDir(), "snap")
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestEndsWithTheProcess$")
	cmd.Env = append(os.Environ(), "FILELOCK_TEST_PATH="+path)
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := cmd.StdinPipe(); err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	if line, err := bufio.NewReader(out).ReadString('\n'); err != nil || line != "locked\n" {
		t.Errorf("the other process printed %q, %v", line, err)
	}
	var held *filelock.HeldError
	if _, err := filelock.Acquire(path, ""); !errors.As(err, &held) || held.Owner != "other process" {
		t.Errorf("Acquire = %v, want that the other process has the lock", err)
	}
	if err := cmd.Process.Kill(); err != nil {
		t.Error(err)
	}
	_ = cmd.Wait() // killed
	lock, err := filelock.Acquire(path, "")
	if err != nil {
		t.Fatalf("Acquire after the end of the process = %v", err)
	}
	if err := lock.Release(); err != nil {
		t.Error(err)
	}
}

func TestNoFolder(t *testing.T) {
	t.Parallel()
	if _, err := filelock.Acquire(filepath.Join(t.TempDir(), "none", "snap"), ""); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("Acquire = %v, want that the folder does not exist", err)
	}
}

// TestExcludesOtherVersions: two versions can run on one host during an upgrade. They exclude each
// other only if they lock the same bytes of the same file with the same call.
func TestExcludesOtherVersions(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "snap")
	lock, err := filelock.Acquire(path, "")
	if err != nil {
		t.Fatal(err)
	}
	other, err := os.OpenFile(path+".lock", os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = other.Close() }()
	if lockAsOtherVersions(other) == nil {
		t.Error("another version got the lock that this version holds")
	}

	if err := errors.Join(lock.Release(), lockAsOtherVersions(other)); err != nil {
		t.Fatal(err)
	}
	var held *filelock.HeldError
	if _, err := filelock.Acquire(path, ""); !errors.As(err, &held) {
		t.Errorf("Acquire while another version holds the lock = %v", err)
	}
}
