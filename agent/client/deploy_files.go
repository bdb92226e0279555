package client

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/bundle"
)

// FileChange is a difference between the files of the present release and those of a request.
type FileChange struct {
	Name   string `json:"name"`
	Change string `json:"change"` // "added", "changed" or "removed"
}

// content is what a request deploys.
type content struct {
	id     bundle.ID
	value  []byte
	files  []bundle.File
	reader *bundle.HostKey // nil without a key
}

// FilesID returns the api.DeployStatus.Files that the request would bring. It contacts no agent.
func (r DeployRequest) FilesID() (string, error) {
	c, err := r.read()
	return c.id.Files, err
}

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
	c.reader = new(key.Host())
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

// compareFiles reads the stable value if it has files. Any member can write a value with the right clear
// line, so it counts as equal only if its signature is valid. The present tag without a folder stands
// for the present files, so that a repair needs no key.
func (d *deploy) compareFiles(ctx context.Context) error {
	var stable api.Entry
	if d.status.Files != "" {
		err := d.with(ctx, func(c *Client) (err error) {
			stable, _, err = c.KVGetStable(ctx, d.key)
			return err
		})
		if err != nil {
			return err
		}
	}
	id := bundle.IDOf(stable.Value)
	if d.files == nil {
		if id.Files != "" && id.Tag == d.id.Tag {
			d.id = id
			d.value = stable.Value
		}
		return nil
	}
	_, old, err := bundle.Open(stable.Value, d.Service, *d.reader)
	d.forged = err != nil && id == d.id
	if d.forged || err != nil && id.Files != "" && d.DryRun {
		d.note("the files of the present release %s cannot be compared: %v", id, err)
	} else if err == nil || id.Files == "" {
		d.changes = compare(old, d.files)
		if d.Compared != nil {
			d.Compared(d.changes)
		}
	}
	return nil
}

func compare(old, next []bundle.File) (list []FileChange) {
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
	if d.reader == nil {
		remedy := "give -key-file " + d.Service + ".deploy-key"
		if log.File != "" {
			remedy += ", or read " + log.File + " there as root"
		}
		return api.DeployLog{}, fmt.Errorf("it is encrypted; to see it, %s", remedy)
	}
	text, err := d.reader.OpenOutput(log.Text)
	return api.DeployLog{Host: log.Host, Text: text, File: log.File}, err
}
