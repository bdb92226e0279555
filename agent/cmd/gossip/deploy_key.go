package main

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/bundle"
	"github.com/gossip/gossip/agent/internal/system/phrase"
	"github.com/gossip/gossip/agent/textfile"
)

// readKeyFile returns the content of the option -key-file, which is never nil.
func (c *cli) readKeyFile(path string) ([]byte, error) {
	if strings.Contains(path, "-key-1:") { // the error of the file would print it
		return nil, usagef("-key-file takes a path, not the key itself; use - to read the key from standard input")
	}
	in, err := c.openInput(path)
	if err != nil {
		return nil, fmt.Errorf("cannot read the key file: %w", err)
	}
	defer func() { _ = in.Close() }()
	return io.ReadAll(io.LimitReader(in, textfile.MaxSize))
}

// otherKeysText names the keys that hosts accept besides that of the release. An old key means root on
// them until it is removed. The text is for standard error, because scripts read the table.
func otherKeysText(s api.DeployStatus) string {
	present := bundle.ID{Files: s.Files}.Key()
	if present == "" {
		return ""
	}
	hostsOf := map[string][]string{}
	for _, h := range s.Hosts {
		if h.Accepts != nil {
			for _, key := range h.Accepts.Keys {
				hostsOf[key] = append(hostsOf[key], h.Name)
			}
		}
	}
	delete(hostsOf, present)
	var b strings.Builder
	for _, key := range slices.Sorted(maps.Keys(hostsOf)) {
		fmt.Fprintf(&b, "The key %s has not signed this release, but is accepted on %s. ", clean(key), clean(phrase.Some(hostsOf[key])))
		fmt.Fprintf(&b, "If it is an old key, run 'sudo gossip service init %s -remove-key %s' there.\n",
			phrase.Argument(s.Service, "NAME"), phrase.Argument(key, "ID"))
	}
	return b.String()
}
