package install

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/api"
)

// Each member can read the error of an install, and programs print secrets. So with files, only the
// cause of a causeError leaves root in clear.

const failureFile = ".failure"

// causeError is an error with a second text, which has no output of programs and no content of files.
type causeError struct {
	error
	cause  string
	remedy string // follows either text
}

func (e causeError) Error() string { return e.error.Error() + e.remedy }

func (e causeError) Unwrap() error { return e.error }

// because attaches a cause without secrets to an error, unless the error already has one, which is
// more exact. It returns nil if err is nil.
func because(cause string, err error) error {
	if _, has := errors.AsType[causeError](err); has || err == nil {
		return err
	}
	return causeError{error: err, cause: cause}
}

// withRemedy appends a clause without secrets to an error and to its cause. remedy may be "".
func withRemedy(err error, remedy string) error {
	known, ok := errors.AsType[causeError](err)
	if !ok || remedy == "" {
		return err
	}
	return causeError{error: err, cause: known.cause, remedy: "; " + remedy}
}

// public marks an error whose own text may leave root. err may be nil.
func public(err error) error { return because(fmt.Sprint(err), err) }

// concealed is the content of failureFile: the full error texts of the last failed deploy, or of
// the last failed install outside a deploy.
type concealed struct {
	Format  int    `json:"format"`
	Rollout string `json:"rollout,omitempty"`
	Key     string `json:"key"`
	Output  string `json:"output"`
}

// mayHaveSecrets reports whether the job brings files, or the host has ever had files of a release.
func (in Installer) mayHaveSecrets(j job, s state) bool {
	return j.Files != "" || s.signed.began() || in.HasFiles()
}

// conceal keeps secrets out of the error of an install, which may quote the files of a release. It
// returns only the cause, a text without secrets, and saves the full text in failureFile. It returns
// nil if err is nil.
//
// rollout is the ID of the deploy, or "" outside a deploy. key is the ID of the host key with which
// sealedLog encrypts the saved text.
func (in Installer) conceal(err error, rollout, key string) error {
	if err == nil {
		return nil
	}
	cause := "the install has failed"
	output := err.Error()
	if known, ok := errors.AsType[causeError](err); ok {
		cause = known.cause + known.remedy
		output = strings.TrimSuffix(output, known.remedy) // it would displace the end of the log
	}
	if cause == err.Error() {
		return err // there is nothing to hide
	}

	// The errors of one deploy accumulate, up to logBytes. Any other install starts a new file.
	kept, _ := readState[concealed](in.path(failureFile)) // an unreadable file is replaced
	if rollout == "" || kept.Rollout != rollout {
		kept = concealed{Format: stateFormat, Rollout: rollout, Key: key}
	}
	text := endOfLog(output, "", 1)
	if !strings.Contains(kept.Output, text) && len(kept.Output+text) <= logBytes {
		kept.Output += text
	}
	saveErr := writeState(in.path(failureFile), kept)

	// Only a deploy can fetch the text with sealedLog, so other installs name the file.
	if saveErr == nil && rollout == "" {
		return fmt.Errorf("%s; see %s", cause, in.path(failureFile))
	}
	return errors.New(cause)
}

// failureFileOf returns the file in which conceal has saved the errors of a deploy, or "".
func (in Installer) failureFileOf(rollout string) string {
	if kept, _ := readState[concealed](in.path(failureFile)); rollout == "" || kept.Rollout != rollout {
		return ""
	}
	return in.path(failureFile)
}

// sealedLog returns the log of a deploy, followed by the errors that conceal has saved for it. The
// text is encrypted if the host has had files of a release. Each of the two parts has at most
// logBytes, so the text fits into a message.
func (in Installer) sealedLog(ctx context.Context, rollout string) (api.DeployLog, error) {
	// Read the log before the state. In the other order, an install with files could begin in between,
	// and its log would go out unencrypted.
	text := in.LogOf(ctx, rollout)
	s, err := in.load()
	if err != nil {
		return api.DeployLog{}, err
	}

	// Use the key of the saved errors, or else of the last deploy, or else of the last signed install.
	keyID := cmp.Or(s.Attempt.Key, s.signed.Key)
	kept, _ := readState[concealed](in.path(failureFile))
	switch {
	case rollout != "" && kept.Rollout == rollout:
		text += kept.Output
		keyID = kept.Key
	case text == "":
		return api.DeployLog{}, nil
	case keyID == "" && !s.signed.began() && !in.HasFiles():
		// The host has never had files of a release.
		return api.DeployLog{Text: text}, nil
	}

	keys, _ := in.Keys() // a damaged key matters only if it is the one that is needed
	at := slices.Index(keys.IDs(), keyID)
	if at < 0 {
		return api.DeployLog{}, errors.New("the log may have secrets, and the host no longer has the key to encrypt it")
	}
	return api.DeployLog{Text: keys[at].SealOutput(text), Encrypted: true}, nil
}
