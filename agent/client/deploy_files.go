package client

import (
	"bytes"
	"context"
	"fmt"
	"runtime"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/deploy/bundle"
)

// FileChange is a difference between the files of the present release and those of a request.
type FileChange struct {
	Name   string `json:"name"`
	Change string `json:"change"` // "added", "changed" or "removed"
}

// content is what a request deploys.
type content struct {
	id      bundle.ID
	value   []byte          // of the entry: the tag, or the sealed tag and files
	files   []bundle.File   // nil without FilesDir
	hostKey *bundle.HostKey // opens sealed files and encrypted logs; nil without a key
}

// FilesID returns the api.DeployStatus.Files that the request would bring. It contacts no agent.
func (r DeployRequest) FilesID() (string, error) {
	c, err := r.read()
	return c.id.Files, err
}

// FilesWarnings returns warnings about scripts in FilesDir that a host cannot start directly. It
// contacts no agent.
func (r DeployRequest) FilesWarnings() ([]string, error) {
	c, err := r.read()
	return c.warnings(), err
}

func (c content) warnings() []string { return bundle.ScriptWarnings(c.files, runtime.GOOS) }

// warnOfFiles calls Warn only if the files change. A script that is started with "sh FILE" needs no
// executable bit, and must not cause a warning with each new tag.
func (d *deploy) warnOfFiles() {
	if d.Warn == nil || d.id.Files == d.status.Files {
		return
	}
	for _, text := range d.warnings() {
		d.Warn(text)
	}
}

// read returns what the request deploys. Without FilesDir, the value is only the tag, and a key is
// kept to decrypt logs. With FilesDir, the tag and the files are sealed with the deploy key.
func (r DeployRequest) read() (c content, err error) {
	c.id.Tag = r.Release
	c.value = []byte(r.Release)
	if r.Key == nil && r.FilesDir == "" {
		return c, nil
	}

	key, err := bundle.ReadDeployKey(bytes.NewReader(r.Key), r.Service)
	if err != nil {
		return c, fmt.Errorf("cannot use the key file: %w", err)
	}
	c.hostKey = new(key.Host())
	if r.FilesDir == "" {
		return c, nil
	}

	if c.files, err = bundle.ReadFolder(r.FilesDir); err != nil {
		return c, err
	}
	value, header, err := key.Seal(r.Release, c.files)
	if err != nil {
		return c, fmt.Errorf("%s: %w", r.FilesDir, err)
	}
	c.id = header.ID()
	c.value = value
	return c, nil
}

func idOf(d api.Deploy) bundle.ID { return bundle.ID{Tag: d.Release, Files: d.Files} }

func (d *deploy) stable() bundle.ID { return bundle.ID{Tag: d.status.Release, Files: d.status.Files} }

func (d *deploy) requested() bundle.ID {
	return bundle.ID{Tag: d.status.Requested, Files: d.status.RequestedFiles}
}

// deployed reports whether the stable value is the release of the request.
func (d *deploy) deployed() bool { return d.stable() == d.id && !d.forged }

// compareFiles compares the files of the request with the files of the stable release, which is the
// release that the service has at present. It sets d.changes and d.forged. For a request without
// files, it may set d.id and d.value instead.
// Its tests are in simulation/clusters/rollouts/deploy_files_test.go.
func (d *deploy) compareFiles(ctx context.Context) error {
	var stable api.Entry
	if d.status.Files != "" {
		err := d.withClient(ctx, func(c *Client) (err error) {
			stable, _, err = c.KVGetStable(ctx, d.key)
			return err
		})
		if err != nil {
			return err
		}
	}
	stableID := bundle.IDOf(stable.Value)

	if d.files == nil {
		// A request that only names the tag of the stable release means that release with its files.
		// Use the stored value, so that a repair needs neither the folder nor the deploy key.
		if stableID.Files != "" && stableID.Tag == d.id.Tag {
			d.id = stableID
			d.value = stable.Value
		}
		return nil
	}

	// The ID in a value is plain text, which any member can write. A value that has the ID of the
	// requested release, but cannot be verified and decrypted with the key, is forged.
	_, old, err := bundle.Open(stable.Value, d.Service, *d.hostKey)
	d.forged = err != nil && stableID == d.id
	const cannotCompare = "the files of the present release %s cannot be compared: %v"
	if d.forged {
		d.note(cannotCompare, stableID, err)
		return nil
	}

	// The stable release has files that this key cannot open. That does not prevent the deploy.
	if err != nil && stableID.Files != "" {
		if d.DryRun {
			d.note(cannotCompare, stableID, err)
		}
		return nil
	}

	// If the stable release has no files, all files count as added.
	d.changes = diffFiles(old, d.files)
	if d.Compared != nil {
		d.Compared(d.changes)
	}
	return nil
}

// diffFiles lists the files that next adds, changes or removes, sorted by name.
func diffFiles(old, next []bundle.File) (list []FileChange) {
	before := map[string]bundle.File{}
	for _, f := range old {
		before[f.Name] = f
	}

	for _, f := range next {
		if was, found := before[f.Name]; !found {
			list = append(list, FileChange{f.Name, "added"})
		} else if was.Executable != f.Executable || !bytes.Equal(was.Data, f.Data) {
			list = append(list, FileChange{f.Name, "changed"})
		}
		delete(before, f.Name)
	}

	for name := range before {
		list = append(list, FileChange{name, "removed"})
	}
	slices.SortFunc(list, func(a, b FileChange) int { return strings.Compare(a.Name, b.Name) })
	return list
}

// decrypt returns a log as text, or why it cannot.
func (d *deploy) decrypt(log api.DeployLog) (api.DeployLog, error) {
	if !log.Encrypted {
		return log, nil
	}
	if d.hostKey == nil {
		remedy := "give -key-file " + d.Service + ".deploy-key"
		if log.File != "" {
			remedy += ", or read " + log.File + " there as root"
		}
		return api.DeployLog{}, fmt.Errorf("it is encrypted; to see it, %s", remedy)
	}
	text, err := d.hostKey.OpenOutput(log.Text)
	return api.DeployLog{Host: log.Host, Text: text, File: log.File}, err
}
