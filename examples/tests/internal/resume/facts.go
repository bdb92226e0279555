// Package resume lets a long run skip the parts that have passed before.
//
// A part runs in a copy of the tree, where the kernel reports each file that any process opens. So
// no list of inputs can become outdated. The record of a passed part has [Facts]: the content of
// these files, and what the part may use without a trace, such as the programs of the machine. The
// part is skipped as long as all of them hold.
package resume

import (
	"crypto/sha256"
	"encoding/hex"
	"maps"
	"slices"
)

// Facts has values, mostly checksums, by their subject. A subject is a text for messages, such as
// "file README.md".
type Facts map[string]string

// Changed returns the subjects that have another value now, or none. New subjects do not count: a
// part cannot have passed by using a program or a file that did not exist.
func (f Facts) Changed(now Facts) []string {
	var subjects []string
	for subject, value := range f {
		if now[subject] != value {
			subjects = append(subjects, subject)
		}
	}
	slices.Sort(subjects)
	return subjects
}

// Join returns the facts of all sets.
func Join(sets ...Facts) Facts {
	all := Facts{}
	for _, set := range sets {
		maps.Copy(all, set)
	}
	return all
}

// checksum distinguishes lists of texts.
func checksum(texts ...string) string {
	hash := sha256.New()
	for _, text := range texts {
		sum := sha256.Sum256([]byte(text))
		hash.Write(sum[:])
	}
	return hex.EncodeToString(hash.Sum(nil)[:16])
}
