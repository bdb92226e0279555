// Package export reads and writes entries in the JSON format of 'consul kv export'. It does no I/O of
// its own.
package export

import (
	"bufio"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"iter"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/entries/kv"
)

// Write writes entries as a JSON array, one at a time. It leaves out deleted entries and the agents'
// own keys, which cannot be imported.
func Write(w io.Writer, entries iter.Seq[api.Entry]) error {
	out := bufio.NewWriterSize(w, 64<<10)
	before := "[" // the text before the next entry
	end := "[]\n" // the text after the last entry
	for e := range entries {
		mark := ""
		switch {
		case e.Deleted && e.Protected:
			// The key is protected but has no value. Export only the protection, under a separate key:
			// other programs would import the key itself with an empty value.
			e = api.Entry{Key: kv.ProtectPrefix + e.Key}
		case e.Deleted || kv.Reserved(e.Key):
			continue
		case e.Protected:
			mark = "\n    \"protected\": true,"
		}

		key, err := json.Marshal(e.Key)
		if err != nil {
			return err
		}
		value := base64.StdEncoding.EncodeToString(e.Value)
		_, err = fmt.Fprintf(out, "%s\n  {\n    \"key\": %s,%s\n    \"flags\": %d,\n    \"value\": \"%s\"\n  }",
			before, key, mark, e.Flags, value)
		if err != nil {
			return err
		}
		before = ","
		end = "\n]\n"
	}

	if _, err := out.WriteString(end); err != nil {
		return err
	}
	return out.Flush()
}
