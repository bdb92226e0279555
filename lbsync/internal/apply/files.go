package apply

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/textfile"
	"github.com/gossip/gossip/lbsync/internal/adapter"
	"github.com/gossip/gossip/lbsync/internal/atomicfile"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/reload"
)

// Unrecorded reports whether a file has content although there is no record of it: the state was
// lost, or another program wrote the file.
func (t *Updater) Unrecorded() (bool, error) {
	rec, err := t.store.Target(t.ID())
	if err != nil {
		return false, t.fail(StageState, err)
	}
	old, err := t.read()
	if err != nil {
		return false, t.fail(StageWrite, err)
	}
	return len(rec.Written) == 0 && slices.ContainsFunc(old, func(data []byte) bool { return len(data) > 0 }), nil
}

// Services returns the names of the services that the files were last written for.
func (t *Updater) Services() ([]string, error) {
	rec, err := t.store.Target(t.ID())
	if err != nil {
		return nil, t.fail(StageState, err)
	}
	return rec.Services, nil
}

// Try renders the pools, and discards the result.
func (t *Updater) Try(pools adapter.Pools) error {
	if _, err := t.adapter.Render(pools); err != nil {
		return t.fail(StageRender, err)
	}
	return nil
}

// Check renders the pools and checks the result in the directory dir. It changes neither the
// files nor the load balancer.
func (t *Updater) Check(ctx context.Context, pools adapter.Pools, dir string) error {
	rendered, err := t.adapter.Render(pools)
	if err != nil {
		return t.fail(StageRender, err)
	}
	var paths []string
	for i, data := range rendered.Files {
		path := filepath.Join(dir, fmt.Sprintf("%s-%s-%d%s", t.cfg.Kind, t.cfg.Name, i, filepath.Ext(t.cfg.Files[i].Dest)))
		if err := os.WriteFile(path, data, 0o600); err != nil {
			return t.fail(StageCheck, err)
		}
		paths = append(paths, path)
	}
	if err := t.adapter.Check(ctx, paths, adapter.Cause{Hash: hashAll(rendered.Files)}); err != nil {
		return t.fail(StageCheck, err)
	}
	return nil
}

// CheckUnchanged makes passes also check files that do not change, until a check has passed. Otherwise
// a check that rejects every file would go unnoticed until a server must be removed.
func (t *Updater) CheckUnchanged() { t.recheck = true }

func (p *pass) checkUnchanged(ctx context.Context) error {
	var paths []string
	for _, f := range p.t.cfg.Files {
		paths = append(paths, f.Dest)
	}
	err := p.t.adapter.Check(ctx, paths, p.cause(Need{}))
	if err == nil {
		err = p.t.adapter.CheckInstalled(ctx, p.cause(Need{}))
	}
	p.t.accepted = err == nil
	if err != nil {
		return p.t.fail(StageCheck, err)
	}
	return nil
}

// install checks and writes the new files, or keeps the old ones.
func (p *pass) install(ctx context.Context) error {
	t := p.t
	if err := p.mayWrite(); err != nil {
		return t.fail(StageWrite, err)
	}
	if !p.serversOnly() {
		for _, f := range t.cfg.Files {
			if err := atomicfile.Mounted(f.Dest); err != nil && !f.InPlace {
				return t.fail(StageWrite, err)
			}
		}
	}
	var staged []*atomicfile.Staged
	defer func() {
		for _, s := range staged {
			s.Discard()
		}
	}()
	var paths []string
	for i, data := range p.rendered.Files {
		f := t.cfg.Files[i]
		var s *atomicfile.Staged
		err := p.onDisk(func() (err error) {
			s, err = atomicfile.Stage(f.Dest, data, options(f))
			return err
		})
		if err != nil {
			return t.fail(StageWrite, err)
		}
		staged = append(staged, s)
		paths = append(paths, s.Path())
	}
	t.accepted = false
	if err := t.adapter.Check(ctx, paths, p.cause(Need{})); err != nil {
		return t.fail(StageCheck, err)
	}
	if err := ctx.Err(); err != nil {
		return t.fail(StageWrite, err)
	}
	if err := p.beforeRename(); err != nil {
		return err
	}
	for _, s := range staged {
		if err := p.onDisk(s.Commit); err != nil {
			return p.undo(t.fail(StageWrite, err))
		}
	}
	if err := t.adapter.CheckInstalled(context.WithoutCancel(ctx), p.cause(Need{})); err != nil {
		failure := p.undo(t.fail(StageCheck, err))
		if p.res.RolledBack && !missing(p.old) {
			if err := t.adapter.CheckInstalled(context.WithoutCancel(ctx), adapter.Cause{Hash: hashAll(p.old)}); err != nil {
				failure = errors.Join(failure, t.fail(StageCheck, fmt.Errorf("the check also fails with the old file, so that this change is not the cause: %w", err)))
			}
		}
		return failure
	}
	t.accepted = true
	p.rec.Written, p.rec.Structure, p.rec.WroteAt = []string{p.res.Hash}, p.structure(), t.now()
	p.rec.Services = t.cfg.Services
	if !t.adapter.Traits().Runtime {
		p.recordInstance(ctx)
	}
	if p.serversOnly() {
		p.unsaved = true // save at the end of the pass, to update the servers sooner
		return nil
	}
	return p.save()
}

// outdated returns an error if a container uses an old version of a mounted file. Reloads do not
// help then.
func (t *Updater) outdated() error {
	for _, f := range t.cfg.Files {
		var mounted *atomicfile.MountedError
		if errors.As(atomicfile.Mounted(f.Dest), &mounted) && mounted.Stale {
			return t.fail(StageVerify, mounted)
		}
	}
	return nil
}

// recordInstance records the running process after the files were written.
func (p *pass) recordInstance(ctx context.Context) {
	before := p.actual.Instance
	p.look(context.WithoutCancel(ctx))
	if p.readErr != nil && !errors.Is(p.readErr, reload.ErrNotRunning) {
		return
	}
	if p.actual.Instance != before { // the new process may have loaded the old files
		p.loaded = loaded{}
		p.rec.Loaded = ""
		p.rec.LoadedStructure = ""
	}
	p.rec.Instance = p.actual.Instance
	p.rec.SeenAfterWrite = p.actual.Instance != "" || p.readErr != nil
}

func options(f config.File) atomicfile.Options {
	return atomicfile.Options{Mode: f.Mode, User: f.User, Group: f.Group, Backups: f.Backups, InPlace: f.InPlace}
}

// beforeRename records the new and the old content. If gossip-lbsync is killed during the
// change, the next start recognizes both, and does not assume that the new files are loaded.
func (p *pass) beforeRename() error {
	if !p.serversOnly() {
		if err := p.keepFallback(); err != nil {
			return err
		}
	}
	p.rec.Loaded = p.loaded.bytes
	p.rec.LoadedStructure = p.loaded.structure
	if p.readErr == nil {
		p.rec.Instance = p.actual.Instance
	}
	p.rec.Written = []string{hashAll(p.old), p.res.Hash}
	p.rec.WroteAt = time.Time{}
	p.rec.SeenAfterWrite = false
	return p.save()
}

// serversOnly reports whether only servers change, so that no reload should be needed.
func (p *pass) serversOnly() bool {
	return p.t.adapter.Traits().Runtime && p.readErr == nil && p.loaded.structure == p.structure()
}

// keepFallback saves the old files, to restore them if the reload fails. Files that are already
// saved are kept: they are known to work.
func (p *pass) keepFallback() error {
	if p.rec.Fallback || !p.t.adapter.Traits().Reloads {
		return nil
	}
	if err := p.onDisk(func() error { return p.t.store.SaveFallback(p.t.ID(), p.old) }); err != nil {
		return p.t.fail(StageState, err)
	}
	p.rec.Fallback = true
	return nil
}

// undo restores the old files and returns the failure.
func (p *pass) undo(failure error) error {
	if err := p.restore(p.old); err != nil {
		return errors.Join(failure, p.t.fail(StageWrite, fmt.Errorf("cannot restore the old file: %w", err)))
	}
	p.res.RolledBack = true
	return failure
}

func (p *pass) restore(files [][]byte) error {
	return p.onDisk(func() error { return p.t.restore(files) })
}

func (t *Updater) restore(files [][]byte) error {
	var errs []error
	for i, data := range files {
		dest := t.cfg.Files[i].Dest
		if data != nil {
			errs = append(errs, atomicfile.Write(dest, data, atomicfile.Options{InPlace: t.cfg.Files[i].InPlace}))
		} else if err := os.Remove(dest); !errors.Is(err, fs.ErrNotExist) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// errForeign means that another program wrote a file.
var errForeign = errors.New("was not written by gossip-lbsync")

// mayWrite returns an error if another program wrote a file.
func (p *pass) mayWrite() error {
	if slices.Contains(p.rec.Written, hashAll(p.old)) {
		return nil
	}
	for i, old := range p.old {
		f := p.t.cfg.Files[i]
		if len(old) > 0 && !f.Adopt && !managed(old) && !bytes.Equal(old, p.rendered.Files[i]) {
			return fmt.Errorf("%s %w; set adopt = true to replace it, or choose another dest", f.Dest, errForeign)
		}
	}
	if a, ok := p.t.adapter.(adapter.Adopter); ok && p.foreign() {
		return a.Replace(asText(p.old), p.rendered.Files)
	}
	return nil
}

// foreign reports whether another program wrote one of the files.
func (p *pass) foreign() bool {
	return !slices.Contains(p.rec.Written, hashAll(p.old)) && slices.ContainsFunc(p.old, func(old []byte) bool { return len(old) > 0 && !managed(old) })
}

// managed reports whether the first line names gossip-lbsync, as in all files with a built-in
// format.
func managed(data []byte) bool {
	line, _, _ := bytes.Cut(asText([][]byte{data})[0], []byte("\n"))
	return bytes.Contains(line, []byte("gossip-lbsync"))
}

// read returns the content of the files; nil if a file does not exist.
func (t *Updater) read() ([][]byte, error) {
	files := make([][]byte, len(t.cfg.Files))
	for i, f := range t.cfg.Files {
		data, err := readDest(f.Dest)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, err
		}
		if data == nil {
			data = []byte{}
		}
		files[i] = data
	}
	return files, nil
}

// maxDest is the maximum size of a file that is replaced, in bytes.
const maxDest = 128 << 20

// readDest returns the exact bytes of a file, so that it can be compared and restored.
func readDest(path string) ([]byte, error) {
	info, err := os.Stat(path)
	switch {
	case err != nil:
		return nil, err
	case !info.Mode().IsRegular():
		return nil, fmt.Errorf("%s is not a regular file; choose another dest", path)
	case info.Size() > maxDest:
		return nil, fmt.Errorf("%s is larger than the limit of %d MiB; choose another dest", path, maxDest>>20)
	}
	return os.ReadFile(path)
}

// asText returns files as adapters read them. A file that is no text stays as it is: the adapter
// refuses it.
func asText(files [][]byte) [][]byte {
	texts := slices.Clone(files)
	for i, data := range files {
		if text, err := textfile.Read(bytes.NewReader(data), maxDest); err == nil && data != nil {
			texts[i] = text
		}
	}
	return texts
}

func missing(files [][]byte) bool {
	return slices.ContainsFunc(files, func(data []byte) bool { return data == nil })
}
