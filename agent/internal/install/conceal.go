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
	cause string
}

func (e causeError) Unwrap() error { return e.error }

// because gives an error a cause, unless it has a more exact one. err may be nil.
func because(cause string, err error) error {
	if _, has := errors.AsType[causeError](err); has || err == nil {
		return err
	}
	return causeError{err, cause}
}

// public marks an error whose own text may leave root. err may be nil.
func public(err error) error { return because(fmt.Sprint(err), err) }

// concealed has the whole errors of the last deploy or other install that has failed.
type concealed struct {
	Format  int    `json:"format"`
	Rollout string `json:"rollout,omitempty"`
	Key     string `json:"key"`
	Output  string `json:"output"`
}

func (in Installer) mayHaveSecrets(j job, s state) bool {
	return j.Files != "" || s.signed.began() || in.HasFiles()
}

// conceal returns only the cause of an error, and keeps the rest for the log. key is an ID.
func (in Installer) conceal(err error, rollout, key string) error {
	known, failed := errors.AsType[causeError](because("the install has failed", err))
	if !failed || known.cause == err.Error() {
		return err
	}
	kept, _ := readState[concealed](in.path(failureFile)) // it is replaced
	if rollout == "" || kept.Rollout != rollout {
		kept = concealed{stateFormat, rollout, key, ""}
	}
	if text := endOfLog(err.Error(), "", 1); !strings.Contains(kept.Output, text) && len(kept.Output+text) <= logBytes {
		kept.Output += text
	}
	if writeState(in.path(failureFile), kept) == nil && rollout == "" {
		return fmt.Errorf("%s; see %s", known.cause, in.path(failureFile))
	}
	return errors.New(known.cause)
}

// sealedLog is LogOf, encrypted once files are involved. Its two parts have at most logBytes each, so
// it fits into a message.
func (in Installer) sealedLog(ctx context.Context, rollout string) (api.DeployLog, error) {
	text := in.LogOf(ctx, rollout) // first, because an install with files may begin meanwhile
	s, err := in.load()
	if err != nil {
		return api.DeployLog{}, err
	}
	id := cmp.Or(s.Attempt.Key, s.signed.Key)
	if kept, _ := readState[concealed](in.path(failureFile)); rollout != "" && kept.Rollout == rollout {
		text = text + kept.Output
		id = kept.Key
	} else if text == "" || id == "" && !s.signed.began() && !in.HasFiles() {
		return api.DeployLog{Text: text}, nil
	}
	keys, _ := in.Keys() // an intact one will do
	at := slices.Index(keys.IDs(), id)
	if at < 0 {
		return api.DeployLog{}, errors.New("the log may have secrets, and the host no longer has the key to encrypt it")
	}
	return api.DeployLog{Text: keys[at].SealOutput(text), Encrypted: true}, nil
}
