// Package format has the rule for the versions of stored data. Data without a version has version
// 1. A program reads all versions up to its own. It refuses a newer one and leaves it unchanged.
package format

import (
	"encoding/json"
	"fmt"
)

// NewerError reports data that a later version has written. This is not damage: the caller must
// not rename, overwrite or delete the data, or continue as if there were none.
type NewerError struct {
	Name      string // the path of the file, or another name by which a user finds the data
	Found     int
	Supported int // the highest version that this program reads
}

func (e *NewerError) Error() string {
	return fmt.Sprintf("%s has format version %d, but this program reads only up to version %d: "+
		"upgrade the program, or restore a backup from before the newer version ran",
		e.Name, e.Found, e.Supported)
}

// Check returns a *NewerError if found is above supported. Pass 0 for data without a version.
func Check(name string, found, supported int) error {
	found = max(found, 1)
	if found > supported {
		return &NewerError{Name: name, Found: found, Supported: supported}
	}
	return nil
}

// CheckJSON is Check for a JSON object with its version in the field "format". Call it before
// decoding, because other fields may have other types in a newer format. If data is not an object,
// or the field is not an integer, there is no version; the caller's decoder reports any damage.
func CheckJSON(name string, data []byte, supported int) error {
	var marker struct {
		Format int `json:"format"`
	}
	if json.Unmarshal(data, &marker) != nil {
		marker.Format = 0
	}
	return Check(name, marker.Format, supported)
}
