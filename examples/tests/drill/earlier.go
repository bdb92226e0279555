package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// buildEarlier returns the folder with the programs of the last release. It builds them once.
func buildEarlier() (string, error) {
	cmd := exec.Command(".ci/earlier")
	cmd.Stderr = os.Stderr
	dir, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("cannot build the last release; run drills at the top of a full clone: %w", err)
	}
	return filepath.Join(strings.TrimSpace(string(dir)), "bin"), nil
}
