package install

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/deploy/install/protocol"
)

// Serve reads one protocol.Call, and answers it: an install, a download, a watch, a request for
// a log, or the comparison of a tag. It stops the work when the client closes the connection.
func (in Installer) Serve(ctx context.Context, from io.Reader, to io.Writer) error {
	var req protocol.Call
	if err := json.NewDecoder(io.LimitReader(from, protocol.MaxCall)).Decode(&req); err != nil {
		return fmt.Errorf("invalid request: %w", err)
	}

	// The client sends nothing further, so this read ends when the client is gone.
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		_, _ = io.Copy(io.Discard, from)
		cancel()
	}()

	in.System = unitSystem{in.System}

	// A crash may have left the files of a release half written.
	in.finishFiles()

	var answer protocol.Answer
	var err error
	switch {
	case req.Watch:
		in.serveWatch(ctx, to)
		return nil
	case req.Log:
		var log api.DeployLog
		log, err = in.sealedLog(ctx, req.Rollout)
		answer.Log = log.Text
		answer.Encrypted = log.Encrypted
		answer.LogFile = cmp.Or(in.logFileOf(req.Rollout), in.failureFileOf(req.Rollout))
	case req.CompareTag != "":
		answer.TagMoved = in.tagMoved(ctx, req.CompareTag)
	case req.Download != nil:
		err = in.Download(ctx, req.Download.Order, req.Download.Value)
		_, answer.MissingImage = errors.AsType[protocol.MissingImageError](err)
		_, answer.Refused = errors.AsType[protocol.RefusedError](err)
	default:
		err = in.Install(ctx, req.Order, req.Value)
	}

	if err != nil {
		answer.Error = err.Error()
	}
	_, writeErr := to.Write(answer.Line())
	return errors.Join(err, writeErr)
}

// unitSystem lets "compose config" see the variables that systemd gives "compose up". That holds
// only in the installer's own unit: 'gossip service init' has those of the user's shell.
type unitSystem struct{ System }

func (s unitSystem) Output(ctx context.Context, c Command) (string, error) {
	c.Inherit = c.Inherit || c.Release != ""
	return s.System.Output(ctx, c)
}
