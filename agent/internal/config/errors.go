package config

import (
	"errors"
	"fmt"
	"strings"
)

// maxErrors limits the errors of a file that is no configuration at all.
const maxErrors = 100

// ErrOthersApplied marks the error of a reload that has failed in its last step.
var ErrOthersApplied = errors.New("all other settings were reloaded")

// Errors are the mistakes of a configuration, so that the user can repair all of them at once.
type Errors []error

func (e Errors) Error() string {
	texts := make([]string, len(e))
	for i, err := range e {
		texts[i] = err.Error()
	}
	return strings.Join(texts, "; ")
}

func (e Errors) Unwrap() []error { return e }

// add appends err unless it is nil. After maxErrors errors, it appends one notice and drops the rest.
func (e *Errors) add(err error) {
	switch {
	case err == nil: // nothing to report
	case len(*e) < maxErrors:
		*e = append(*e, err)
	case len(*e) == maxErrors:
		*e = append(*e, fmt.Errorf("there are more than %d errors", maxErrors))
	}
}

func (e Errors) orNil() error {
	if len(e) == 0 {
		return nil
	}
	return e
}

// settingError is an invalid value of one setting. [Source] adds where the value comes from.
type settingError struct {
	key string
	err error
}

func (e *settingError) Error() string { return e.err.Error() }
func (e *settingError) Unwrap() error { return e.err }

// noKey is the key of a settingError that is reported without a file and line.
const noKey = ""

// inSetting returns err as an error of the setting with a key. It returns nil if err is nil.
func inSetting(key string, err error) error {
	if err == nil {
		return nil
	}
	return &settingError{key, err}
}
