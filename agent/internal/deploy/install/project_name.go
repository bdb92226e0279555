package install

import (
	"errors"
	"io/fs"
	"os"
)

// nameFile is the extension of the file with Spec.Project, which is not in the unit.
const nameFile = ".project"

type projectName struct {
	Format  int    `json:"format"`
	Compose string `json:"compose"` // the name counts only while the unit has this file
	Name    string `json:"name"`
}

// SaveProject records Spec.Project, or that there is none.
func (in Installer) SaveProject() error {
	if in.Project == "" {
		if err := os.Remove(in.path(nameFile)); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return nil
	}
	if err := os.MkdirAll(in.StateDir, 0o700); err != nil {
		return err
	}
	return writeState(in.path(nameFile), projectName{stateFormat, in.Compose, in.Project})
}

// SavedProject returns the name from SaveProject, or "".
func (in Installer) SavedProject() (string, error) {
	saved, err := readState[projectName](in.path(nameFile))
	if saved.Compose != in.Compose {
		return "", err
	}
	return saved.Name, err
}
