package webapi

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"

	"github.com/gossip/gossip/agent/api"
	ops "github.com/gossip/gossip/agent/internal/backend"
	"github.com/gossip/gossip/agent/x/entrykey"
)

// putEntry writes the body as the value. Unlike Consul's API, it has the key in a parameter: a proxy
// changes a path such as kv/a//b, and the page would then write another key.
func (s *session) putEntry(r *http.Request) (any, error) {
	params := r.URL.Query()
	flags, err := strconv.ParseUint(cmp.Or(params.Get("flags"), "0"), 10, 64)
	if err != nil {
		return nil, fmt.Errorf("invalid flags %q: use a number", params.Get("flags"))
	}
	value, err := io.ReadAll(r.Body) // the listener limits it
	if err != nil {
		return nil, fmt.Errorf("cannot read the value: %w", err)
	}
	return s.write(r, api.KVWrite{Key: params.Get("key"), Value: value, Flags: flags})
}

func (s *session) deleteEntry(r *http.Request) (any, error) {
	return s.write(r, api.KVWrite{Key: r.URL.Query().Get("key"), Delete: true})
}

func (s *session) protectEntry(r *http.Request) (any, error) {
	return s.backend.KVProtect(r.Context(), api.KVProtectRequest{Key: r.URL.Query().Get("key")})
}

func (s *session) unprotectEntry(r *http.Request) (any, error) {
	return s.backend.KVProtect(r.Context(), api.KVProtectRequest{Key: r.URL.Query().Get("key"), Remove: true})
}

// option reads a parameter that is true if it is present without a value.
func option(r *http.Request, name string) (bool, error) {
	params := r.URL.Query()
	text := params.Get(name)
	if text == "" {
		return params.Has(name), nil
	}
	on, err := strconv.ParseBool(text)
	if err != nil {
		return false, fmt.Errorf("invalid %s %q: use true or false", name, text)
	}
	return on, nil
}

// requiredVersion reads the parameter "if". It returns nil without it.
func requiredVersion(params url.Values) (version *uint64, _ error) {
	if params.Has("if") {
		n, err := strconv.ParseUint(params.Get("if"), 10, 64)
		if err != nil {
			return nil, fmt.Errorf("invalid if %q: use the version of the key, or 0 if it must not exist", params.Get("if"))
		}
		version = &n
	}
	return version, nil
}

var errOtherVersion = errors.New("nothing was written, because the entry has changed in the meantime")

// errUnsaved is not the fault of the request.
var errUnsaved = errors.New("the change has taken effect, but this agent cannot save it on its disk")

func (s *session) write(r *http.Request, w api.KVWrite) (any, error) {
	force, err := option(r, "force")
	if err != nil {
		return nil, err
	}
	if w.Protect, err = option(r, "protect"); err != nil {
		return nil, err
	}
	if w.If, err = requiredVersion(r.URL.Query()); err != nil {
		return nil, err
	}

	createsKey := !w.Delete && w.If != nil && *w.If == 0
	if err := entrykey.CheckNew(w.Key); err != nil && createsKey {
		return nil, err
	}

	// The store refuses conditions while the agent may lack entries. But each write of the page has
	// one, and an operator must be able to write while most hosts are down.
	resp, err := s.backend.KVWrite(r.Context(), api.KVWriteRequest{
		Writes:          []api.KVWrite{w},
		Force:           force,
		LocalConditions: s.view.Load().Confidence.Distrust() != "",
	})
	if ops.OtherVersion(err) {
		return nil, errOtherVersion
	}
	if err == nil {
		err = resp.Err()
	}
	if err == nil && resp.Unsaved != "" && len(resp.Entries) > 0 {
		err = fmt.Errorf("%w: %s", errUnsaved, resp.Unsaved)
	}
	return resp, err
}
