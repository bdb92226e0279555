package setup

import "context"

// ServiceFile is the new text of a file; "" removes it.
type ServiceFile struct{ Path, Text string }

// Changed returns the file with its new text, or none if that is the old one.
func Changed(path, old, text string) []ServiceFile {
	if text == old {
		return nil
	}
	return []ServiceFile{{path, text}}
}

// Write changes some files, and logs how to undo that.
func (s *ServiceRun) Write(changed []ServiceFile) error {
	files := make([]file, len(changed))
	for i, f := range changed {
		files[i].path = f.Path
		if f.Text != "" {
			files[i].data = []byte(f.Text)
		}
	}

	log, err := s.host.write(files)
	s.log = append(s.log, log...)
	return err
}

// OnUndo logs how to undo another change.
func (s *ServiceRun) OnUndo(step func() error) { s.log = append(s.log, step) }

// Undo reverses the changes so far, and returns cause with any failure of that.
func (s *ServiceRun) Undo(cause error) error { return s.log.undo(cause) }

// Abandon is Undo, and says that nothing was changed, if that is true.
func (s *ServiceRun) Abandon(cause error) error { return unchanged(s.log.undo(cause)) }

// Uninterrupted returns the context for the steps of a change. An interrupt must not leave systemd or
// the agent with files that are gone.
func (s *ServiceRun) Uninterrupted(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.WithoutCancel(ctx), s.Timeout+StepTimeout)
}
