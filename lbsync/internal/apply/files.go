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

	"github.com/gossip/gossip/agent/x/textfile"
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

	hasContent := slices.ContainsFunc(old, func(data []byte) bool { return len(data) > 0 })
	return len(rec.Written) == 0 && hasContent, nil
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
		name := fmt.Sprintf("%s-%s-%d%s", t.cfg.Kind, t.cfg.Name, i, filepath.Ext(t.cfg.Files[i].Dest))
		path := filepath.Join(dir, name)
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

// checkUnchanged runs both checks of the adapter on the files that are already installed.
func (p *pass) checkUnchanged(ctx context.Context) error {
	var paths []string
	for _, f := range p.updater.cfg.Files {
		paths = append(paths, f.Dest)
	}
	err := p.updater.adapter.Check(ctx, paths, p.cause(Need{}))
	if err == nil {
		err = p.updater.adapter.CheckInstalled(ctx, p.cause(Need{}))
	}
	p.updater.checkPassed = err == nil
	if err != nil {
		return p.updater.fail(StageCheck, err)
	}
	return nil
}

// install replaces the files by the rendered ones, and records that. It checks the new files before
// and after the replacement. If a check or a write fails, the old files stay or are restored.
func (p *pass) install(ctx context.Context) error {
	t := p.updater
	if err := p.mayWrite(); err != nil {
		return t.fail(StageWrite, err)
	}

	if keeper, ok := t.adapter.(adapter.SecretKeeper); ok {
		if err := keeper.CheckSecrets(asText(p.old), p.rendered.Files); err != nil {
			return t.fail(StageWrite, err)
		}
	}

	// A reload follows if more than servers change. A container that has mounted the file itself
	// would then load the old content, unless the file is overwritten in place.
	if !p.serversOnly() {
		for _, f := range t.cfg.Files {
			if err := atomicfile.Mounted(f.Dest); err != nil && !f.InPlace {
				return t.fail(StageWrite, err)
			}
		}
	}

	// Write temporary files beside the old ones.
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

	// Check the temporary files.
	t.checkPassed = false
	if err := t.adapter.Check(ctx, paths, p.cause(Need{})); err != nil {
		return t.fail(StageCheck, err)
	}
	if err := ctx.Err(); err != nil {
		return t.fail(StageWrite, err)
	}

	// Move them into place, and check the installed configuration.
	if err := p.beforeRename(); err != nil {
		return err
	}
	for _, s := range staged {
		if err := p.onDisk(s.Commit); err != nil {
			return p.undo(t.fail(StageWrite, err))
		}
	}
	if err := t.adapter.CheckInstalled(context.WithoutCancel(ctx), p.cause(Need{})); err != nil {
		return p.undoRejected(ctx, err)
	}

	// Record what was written.
	t.checkPassed = true
	p.record.Written = []string{p.result.Hash}
	p.record.Structure = p.structure()
	p.record.WroteAt = t.now()
	p.record.Services = t.cfg.Services
	if !t.adapter.Traits().Runtime {
		p.recordInstance(ctx)
	}
	if p.serversOnly() {
		p.unsaved = true // save at the end of the pass, to update the servers sooner
		return nil
	}
	return p.save()
}

// undoRejected restores the old files after the check of the whole configuration has failed with
// checkErr. It checks the old files, too, so that the error shows if the cause lies elsewhere.
func (p *pass) undoRejected(ctx context.Context, checkErr error) error {
	failure := p.undo(p.updater.fail(StageCheck, checkErr))
	if !p.result.RolledBack || anyMissing(p.old) {
		return failure
	}

	err := p.updater.adapter.CheckInstalled(context.WithoutCancel(ctx), adapter.Cause{Hash: p.oldHash})
	if err != nil {
		err = fmt.Errorf("the check also fails with the old file, so that this change is not the cause: %w", err)
		return errors.Join(failure, p.updater.fail(StageCheck, err))
	}
	return failure
}

// checkStaleMounts returns an error if a container uses an old version of a mounted file. Reloads
// do not help then.
func (t *Updater) checkStaleMounts() error {
	for _, f := range t.cfg.Files {
		var mounted *atomicfile.MountedError
		if errors.As(atomicfile.Mounted(f.Dest), &mounted) && mounted.Stale {
			return t.fail(StageVerify, mounted)
		}
	}
	return nil
}

// recordInstance records which process runs after the files were written, or that none runs. Any
// other process that a later pass finds has then started with the new files.
func (p *pass) recordInstance(ctx context.Context) {
	before := p.actual.Instance
	p.readBalancer(context.WithoutCancel(ctx))
	if p.readErr != nil && !errors.Is(p.readErr, reload.ErrNotRunning) {
		return
	}

	if p.actual.Instance != before { // the new process may have loaded the old files
		p.loaded = loaded{}
		p.record.Loaded = ""
		p.record.LoadedStructure = ""
	}
	p.record.Instance = p.actual.Instance
	p.record.SeenAfterWrite = p.actual.Instance != "" || p.readErr != nil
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

	p.record.Loaded = p.loaded.bytes
	p.record.LoadedStructure = p.loaded.structure
	if p.readErr == nil {
		p.record.Instance = p.actual.Instance
	}
	p.record.Written = []string{p.oldHash, p.result.Hash}
	p.record.WroteAt = time.Time{}
	p.record.SeenAfterWrite = false
	return p.save()
}

// serversOnly reports whether only servers change, so that no reload should be needed.
func (p *pass) serversOnly() bool {
	return p.updater.adapter.Traits().Runtime && p.readErr == nil && p.loaded.structure == p.structure()
}

// keepFallback saves the old files, to restore them if the reload fails. Files that are already
// saved are kept: they are known to work.
func (p *pass) keepFallback() error {
	if p.record.Fallback || !p.updater.adapter.Traits().Reloads {
		return nil
	}
	if err := p.onDisk(func() error { return p.updater.store.SaveFallback(p.updater.ID(), p.old) }); err != nil {
		return p.updater.fail(StageState, err)
	}
	p.record.Fallback = true
	return nil
}

// undo restores the old files and returns the failure.
func (p *pass) undo(failure error) error {
	if err := p.restore(p.old); err != nil {
		return errors.Join(failure, p.updater.fail(StageWrite, fmt.Errorf("cannot restore the old file: %w", err)))
	}
	p.result.RolledBack = true
	return failure
}

func (p *pass) restore(files [][]byte) error {
	return p.onDisk(func() error { return p.updater.restore(files) })
}

// restore writes back the content of the files. It removes each file whose content is nil.
func (t *Updater) restore(files [][]byte) error {
	var errs []error
	for i, data := range files[:min(len(files), len(t.cfg.Files))] { // a fallback may be from before a reload
		dest := t.cfg.Files[i].Dest
		if data != nil {
			errs = append(errs, atomicfile.Write(dest, data, atomicfile.Options{InPlace: t.cfg.Files[i].InPlace}))
		} else if err := os.Remove(dest); !errors.Is(err, fs.ErrNotExist) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// mayWrite returns an error if the pass would replace a file that another program wrote, unless
// adopt is set. Even then, an adapter.Adopter can refuse.
func (p *pass) mayWrite() error {
	if slices.Contains(p.record.Written, p.oldHash) {
		return nil
	}

	for i, old := range p.old {
		f := p.updater.cfg.Files[i]
		foreign := len(old) > 0 && !f.Adopt && !managed(old)
		if foreign && !bytes.Equal(old, p.rendered.Files[i]) {
			return fmt.Errorf("%s was not written by gossip-lbsync; set adopt = true to replace it, or choose another dest", f.Dest)
		}
	}

	if a, ok := p.updater.adapter.(adapter.Adopter); ok && p.hasForeignFile() {
		return a.Replace(asText(p.old), p.rendered.Files)
	}
	return nil
}

// hasForeignFile reports whether another program wrote one of the files.
func (p *pass) hasForeignFile() bool {
	if slices.Contains(p.record.Written, p.oldHash) {
		return false
	}
	return slices.ContainsFunc(p.old, func(old []byte) bool { return len(old) > 0 && !managed(old) })
}

// managed reports whether the first line names gossip-lbsync, as in all files with a built-in
// format.
func managed(data []byte) bool {
	text := asText([][]byte{data})[0]
	line, _, _ := bytes.Cut(text, []byte("\n"))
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

func anyMissing(files [][]byte) bool {
	return slices.ContainsFunc(files, func(data []byte) bool { return data == nil })
}
