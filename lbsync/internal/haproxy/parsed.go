package haproxy

import (
	"crypto/sha256"
	"encoding/hex"
	"strings"

	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/haproxy/conf"
)

// parsed is a generated file, parsed again.
type parsed struct {
	text      []byte
	sections  []conf.Section
	backends  map[string]parsedBackend
	structure string                // a hash of all that only a reload can change
	parts     map[string]parsedPart // by their text; see conf.Parts
}

type parsedBackend struct {
	conf.Section
	part string // the text of the part that has it
}

type parsedPart struct {
	text      string
	sections  []conf.Section
	structure string // see conf.Structure
}

// parse parses a generated file. It reuses the parts that the last one also had.
func (a *Adapter) parse(text []byte) parsed {
	out := parsed{text: text, backends: map[string]parsedBackend{}, parts: map[string]parsedPart{}}
	managed := managedBackends(a.cfg.HAProxy.Backends)
	structure := sha256.New()
	for _, partText := range conf.Parts(string(text)) {
		part, known := a.rendered.parts[partText]
		if !known {
			part.text = strings.Clone(partText) // or each part would keep a whole file in memory
			part.sections = conf.Parse(part.text)
			part.structure = conf.Structure(part.sections, managed)
		}

		out.parts[part.text] = part
		out.sections = append(out.sections, part.sections...)
		_, _ = structure.Write([]byte(part.structure))
		for _, s := range part.sections {
			if s.IsBackend(s.Name) {
				out.backends[s.Name] = parsedBackend{s, part.text}
			}
		}
	}
	out.structure = hex.EncodeToString(structure.Sum(nil))
	return out
}

// managedBackends returns what requires a reload in the server lines of each backend.
func managedBackends(backends []config.Backend) map[string]conf.Managed {
	managed := map[string]conf.Managed{}
	for _, be := range backends {
		keep := conf.KeepAll
		switch be.Servers {
		case config.ServersNamed:
			keep = conf.KeepOptions
		case config.ServersSlots:
			keep = conf.KeepNames
		}
		managed[be.Name] = conf.Managed{Keep: keep, Options: strings.Fields(be.Options)}
	}
	return managed
}
