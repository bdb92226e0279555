package record

// DryRun is like Peek, but Save and Lock succeed without an effect. It is for the deprecated flag
// -dry-run.
func DryRun(dir string) *Store { return &Store{dir: dir, dry: true} }
