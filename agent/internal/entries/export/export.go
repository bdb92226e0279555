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

// Write writes entries one at a time. It leaves out deleted entries and the agents' own keys, which
// cannot be imported. The mark of a protected key without a value gets its own key, because other
// programs would import the protected key with an empty value.
func Write(w io.Writer, entries iter.Seq[api.Entry]) error {
	out := bufio.NewWriterSize(w, 64<<10)
	before := "[" // the text before the next entry
	end := "[]\n" // the text after the last entry
	for e := range entries {
		mark := ""
		switch {
		case e.Deleted && e.Protected: // a protected key without a value
			e = api.Entry{Key: kv.ProtectPrefix + e.Key}
		case e.Deleted || kv.Reserved(e.Key):
			continue
		case e.Protected: // the mark has its own line, which a user can delete for an earlier version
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
