package atomicfile

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
)

// Salvage returns the complete strings at the start of a JSON array or object (keys and values in
// turn) that a crash cut off or filled with zero bytes. Other programs, Serf for example, do not
// replace their files in one step. ok is false if the text has any other error, such as a mistake
// of a user who edited it.
// open is the bracket with which the text must begin.
func Salvage(data []byte, open json.Delim) (texts []string, ok bool) {
	if i := bytes.IndexByte(data, 0); i >= 0 {
		data = data[:i]
	}

	dec := json.NewDecoder(bytes.NewReader(data))
	for first := true; ; first = false {
		token, err := dec.Token()
		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			return texts, true
		}
		if err != nil {
			return nil, false
		}

		if first {
			if token != open {
				return nil, false
			}
			continue
		}
		text, isText := token.(string)
		if !isText {
			return nil, false
		}
		texts = append(texts, text)
	}
}
