package kvfile

import (
	"encoding/binary"
	"fmt"
	"hash/fnv"
	"os"
	"strconv"

	"go.etcd.io/bbolt"

	"github.com/gossip/gossip/agent/format"
)

// formatVersion covers the buckets and the encoding of entries.
const formatVersion = 1

var formatKey = []byte("format") // in meta: the version in decimal digits

// checkFormat refuses a file of a later release.
func checkFormat(tx *bbolt.Tx) error {
	meta := tx.Bucket(metaBucket)
	if meta == nil {
		return nil
	}
	version, _ := strconv.Atoi(string(meta.Get(formatKey))) // 0 without a marker
	return format.Check(tx.DB().Path(), version, formatVersion)
}

// The header of a bbolt file has a magic number and, after it, bbolt's own version.
const (
	boltMagic      = 0xED0CDAED
	boltVersion    = 2
	boltVersionAt  = 20
	boltHeaderSize = 56 // from the magic number to the checksum
)

// checkHeaders verifies the checksums of both headers of a bbolt file.
func checkHeaders(path string, pageSize int) error {
	file, err := os.Open(path)
	if err != nil {
		return fmt.Errorf("cannot open the file of entries: %w", err)
	}
	defer file.Close()
	for page := range 2 {
		var header [boltHeaderSize + 8]byte
		_, err := file.ReadAt(header[:], int64(page*pageSize+boltVersionAt-4))
		sum := fnv.New64a()
		_, _ = sum.Write(header[:boltHeaderSize])
		if err != nil || sum.Sum64() != binary.NativeEndian.Uint64(header[boltHeaderSize:]) {
			return &damageError{"a header is damaged, so the latest changes may be missing"}
		}
	}
	return nil
}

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
		return nil // damage
	}
	return format.Check("the bbolt database "+path, int(version), boltVersion)
}
