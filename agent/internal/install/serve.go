package install

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/install/protocol"
)

// Serve answers one Request, Download, Watch or Log. It stops that when the client closes the connection.
func (in Installer) Serve(ctx context.Context, from io.Reader, to io.Writer) error {
	var req protocol.Call
	if err := json.NewDecoder(io.LimitReader(from, protocol.MaxCall)).Decode(&req); err != nil {
		return fmt.Errorf("invalid request: %w", err)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		_, _ = io.Copy(io.Discard, from)
		cancel()
	}()
	in.finishFiles()
	var a protocol.Answer
	var err error
	switch {
	case req.Watch:
		in.serveWatch(ctx, to)
		return nil
	case req.Log:
		var log api.DeployLog
		log, err = in.sealedLog(ctx, req.Rollout)
		a.Log = log.Text
		a.Encrypted = log.Encrypted
		a.LogFile = in.logFileOf(req.Rollout)
	case req.Download != nil:
		err = in.Download(ctx, req.Download.Order, req.Download.Value)
		_, a.MissingImage = errors.AsType[protocol.MissingImageError](err)
		_, a.Refused = errors.AsType[protocol.RefusedError](err)
	default:
		err = in.Install(ctx, req.Order, req.Value)
	}
	if err != nil {
		a.Error = err.Error()
	}
	_, unsent := to.Write(a.Line())
	return errors.Join(err, unsent)
}
