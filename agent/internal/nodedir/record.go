package nodedir

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"

	"github.com/gossip/gossip/agent/x/format"
	"github.com/gossip/gossip/agent/x/safefile"
)

const (
	recordFile   = "node.json"
	recordFormat = 1
)

// record describes the last agent that used a folder. Earlier versions write none.
type record struct {
	Format     int      `json:"format"`
	Node       string   `json:"node"`
	Configured bool     `json:"configured"` // node_name was set, so the folder is never taken over
	Former     []string `json:"former,omitempty"`
	Cookies    string   `json:"cookies,omitempty"` // see cookies.go; 0.11.0 and earlier write none
	Site       string   `json:"site,omitempty"`    // see Dir.Site
}

// readRecord treats a damaged record as a missing one. It fails only for a newer format.
func readRecord(dir string) (record, error) {
	path := filepath.Join(dir, recordFile)
	data, _ := os.ReadFile(path)
	var r record
	if json.Unmarshal(data, &r) != nil {
		r = record{}
	}
	return r, format.CheckJSON(path, data, recordFormat)
}

func (r record) write(dir string) error {
	r.Format = recordFormat
	data, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return safefile.Write(filepath.Join(dir, recordFile), append(data, '\n'), safefile.Options{})
}

// next returns the record after the start of an agent.
func (r record) next(node string, configured bool) record {
	former := slices.DeleteFunc(append(slices.Clone(r.Former), r.Node), func(name string) bool {
		return name == "" || name == node
	})
	r.Node = node
	r.Configured = configured
	r.Former = former
	return r
}
