package access

import (
	"fmt"
	"net/url"
	"strings"
	"time"
)

// A token with a scope or an expiry is stored as "NAME?level=write&service=web none HASH". The level
// none keeps a reader that does not know the limits from granting too much.

// maxLabel limits the name of a token with its limits, in bytes. Readers accept lines of 64 KiB.
const maxLabel = 16 << 10

// encode returns the first two fields of the token's line. For a token with a scope or an expiry,
// the label has the real level and the limits, and the returned level is None.
func (t Token) encode() (label string, level Level, err error) {
	if t.Scope == nil && t.Expires.IsZero() {
		return t.Name, t.Level, nil
	}

	limits := url.Values{"level": {t.Level.String()}}
	if t.Scope != nil {
		if err := t.Scope.Validate(); err != nil {
			return "", None, err
		}
		if t.Scope.String() == "" {
			return "", None, fmt.Errorf("the scope of %q is empty", t.Name)
		}
		for _, list := range t.Scope.lists() {
			limits[list.option] = *list.names
		}
	}
	if !t.Expires.IsZero() {
		limits.Set("expires", t.Expires.UTC().Format(time.RFC3339))
	}

	label = t.Name + "?" + limits.Encode()
	if len(label) > maxLabel {
		return "", None, fmt.Errorf("the scope is too large: the limit is %d bytes; use prefixes", maxLabel)
	}
	return label, None, nil
}

// decode returns the token for the first two fields of a line; it is the reverse of encode. If this
// version does not understand a limit, the token keeps the level none.
func decode(label string, level Level) Token {
	name, query, limited := strings.Cut(label, "?")
	if !limited || level != None {
		return Token{Name: label, Level: level}
	}

	unusable := Token{Name: name}
	limits, err := url.ParseQuery(query)
	if err != nil || len(limits["level"]) != 1 || len(limits["expires"]) > 1 {
		return unusable
	}

	t := Token{Name: name}
	if t.Level, err = ParseLevel(limits.Get("level")); err != nil {
		return unusable
	}
	if limits.Has("expires") {
		t.Expires, err = time.Parse(time.RFC3339, limits.Get("expires"))
		if err != nil || t.Expires.IsZero() {
			return unusable
		}
	}

	// Read the scope. Each known limit is deleted, so that only unknown ones remain.
	limits.Del("level")
	limits.Del("expires")
	scope := &Scope{}
	for _, list := range scope.lists() {
		if limits.Has(list.option) {
			*list.names = limits[list.option]
			t.Scope = scope
			limits.Del(list.option)
		}
	}
	if len(limits) > 0 || scope.Validate() != nil {
		return unusable
	}
	return t
}

// Expired reports whether the token is no longer valid at a time.
func (t Token) Expired(now time.Time) bool { return !t.Expires.IsZero() && !now.Before(t.Expires) }
