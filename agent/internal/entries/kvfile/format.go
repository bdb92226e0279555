package kvfile

import (
	"encoding/binary"
	"fmt"
	"os"
	"strconv"

	"github.com/gossip/gossip/agent/x/format"
)

// formatVersion covers the buckets and the encoding of entries.
const formatVersion = 1

var formatKey = []byte("format") // in meta: the version in decimal digits

// checkFormat refuses a file of a later version.
func checkFormat(path string, meta getter) error {
	version, _ := strconv.Atoi(string(meta.Get(formatKey))) // 0 without a marker
	return format.Check(path, version, formatVersion)
}

// The header of a bbolt file has a magic number and, after it, bbolt's own version.
const (
	boltMagic      = 0xED0CDAED
	boltVersion    = 2
	boltVersionAt  = 20
	boltHeaderSize = 56 // from the magic number to the checksum
)

// checkBoltFormat refuses a file of a later bbolt, which this bbolt reports as invalid.
func checkBoltFormat(path string) error {
	file, err := os.Open(path)
	if err != nil {
		return fmt.Errorf("cannot open the file of entries: %w", err)
	}
	defer file.Close()

	var header [8]byte
	n, _ := file.ReadAt(header[:], boltVersionAt-4)
	version := binary.NativeEndian.Uint32(header[4:])
	if n < len(header) || binary.NativeEndian.Uint32(header[:]) != boltMagic || version > 255 {
		return nil // the header is damaged, and not of a later format
	}
	return format.Check("the bbolt database "+path, int(version), boltVersion)
}
