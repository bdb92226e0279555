package kvfile

import (
	"encoding/binary"
	"fmt"
	"hash/fnv"
	"io"
	"math"
)

// bbolt has no checksums for its pages, and follows their numbers without a limit. A loop hangs it or
// overflows the stack, and a wrong list of free pages makes it overwrite entries. Neither can be
// recovered from. So the pages of a file are checked before bbolt reads them.

// The layout of version 2 of bbolt's format.
const (
	pageHeaderSize = 16 // number, type, count, further pages
	elementSize    = 16
	bucketSize     = 16 // root page and sequence; a small bucket has no root, and its page follows

	branchPage = 0x01
	leafPage   = 0x02
	freePage   = 0x10

	bucketElement = 0x01
	longFreeList  = 0xFFFF // the count is then the first element
	noFreeList    = math.MaxUint64
)

var native = binary.NativeEndian

// header is one of the first two pages.
type header struct{ root, free, pages, tx uint64 }

// readHeader reports false if the checksum is wrong.
func readHeader(file io.ReaderAt, at int64) (header, bool) {
	var b [boltHeaderSize + 8]byte
	_, err := file.ReadAt(b[:], at+pageHeaderSize)
	sum := fnv.New64a()
	_, _ = sum.Write(b[:boltHeaderSize])
	h := header{
		root:  native.Uint64(b[16:]),
		free:  native.Uint64(b[32:]),
		pages: native.Uint64(b[40:]),
		tx:    native.Uint64(b[48:]),
	}
	return h, err == nil && sum.Sum64() == native.Uint64(b[boltHeaderSize:])
}

// A walk reads each page at most once. It skips damaged pages and continues.
type walk struct {
	file     io.ReaderAt
	pageSize uint64
	// visit gets the pairs of the buckets at the top. It may be nil.
	visit func(bucket string, key, value []byte)

	used    []bool // by page
	pending []place
	buffer  []byte
	damage  error // the first
}

// place is a page of a bucket. Depth 0 is the list of buckets.
type place struct {
	page   uint64
	bucket string
	depth  int
}

// walkPages checks all pages of a bbolt file. Unless visit is nil, it gets each readable key and value
// of the top-level buckets. walkPages returns the ID of the last transaction, and a *damageError
// unless the structure is intact.
func walkPages(
	file io.ReaderAt, size int64, pageSize int, visit func(bucket string, key, value []byte),
) (tx uint64, damage error) {
	w := walk{file: file, pageSize: uint64(pageSize), visit: visit} //nolint:gosec // a size

	// The newer of the two headers applies.
	var newest header
	for page := range int64(2) {
		if h, ok := readHeader(file, page*int64(pageSize)); !ok {
			w.fail("a header is damaged, so the latest changes may be missing")
		} else if h.tx >= newest.tx {
			newest = h
		}
	}
	present := uint64(size) / w.pageSize //nolint:gosec // a size
	if present < newest.pages {
		w.fail("the file is cut off")
	}

	// Follow the tree from its root. Reading a page adds its children to w.pending.
	w.used = make([]bool, min(present, newest.pages))
	w.pending = []place{{page: newest.root}}
	for len(w.pending) > 0 {
		last := len(w.pending) - 1
		at := w.pending[last]
		w.pending = w.pending[:last]
		if page := w.read(at.page); page != nil {
			w.elements(page, at, ownPage)
		}
	}
	if newest.free != noFreeList {
		w.freeList(newest.free)
	}
	return newest.tx, w.damage
}

func (w *walk) fail(format string, args ...any) {
	if w.damage == nil {
		w.damage = &damageError{fmt.Sprintf(format, args...)}
	}
}

// claim marks a page as used. It reports false if the page does not exist, or is used already.
func (w *walk) claim(page uint64) bool {
	if page < 2 || page >= uint64(len(w.used)) || w.used[page] {
		w.fail("page %d is missing, or is used twice", page)
		return false
	}
	w.used[page] = true
	return true
}

// read returns a page, together with the overflow pages that follow it, and claims them: each page
// may be used only once. It returns nil if they are damaged. The result is valid until the next call.
func (w *walk) read(page uint64) []byte {
	if !w.claim(page) {
		return nil
	}

	// The header has the page's own number, and the number of overflow pages.
	var head [pageHeaderSize]byte
	at := int64(page * w.pageSize) //nolint:gosec // within the file
	_, err := w.file.ReadAt(head[:], at)
	pages := 1 + uint64(native.Uint32(head[12:]))
	if err != nil || native.Uint64(head[:]) != page || page+pages > uint64(len(w.used)) {
		w.fail("page %d cannot be read", page)
		return nil
	}
	for i := uint64(1); i < pages; i++ {
		if !w.claim(page + i) {
			return nil
		}
	}

	if uint64(cap(w.buffer)) < pages*w.pageSize {
		w.buffer = make([]byte, pages*w.pageSize)
	}
	content := w.buffer[:pages*w.pageSize]
	if _, err := w.file.ReadAt(content, at); err != nil {
		w.fail("page %d cannot be read", page)
		return nil
	}
	return content
}

// Values for the parameter inline of elements.
const (
	ownPage    = false
	inlinePage = true
)

// elements checks the elements of a page of bbolt's B+tree. Those of a branch page refer to child
// pages, which are queued. Those of a leaf page are nested buckets, or keys with values for w.visit.
// inline means that the page is stored within the value of a small bucket. It must then be a leaf
// without nested buckets.
func (w *walk) elements(page []byte, at place, inline bool) {
	kind := native.Uint16(page[8:])
	count := int(native.Uint16(page[10:]))
	validBranch := kind == branchPage && count > 0 && !inline
	validKind := kind == leafPage || validBranch
	if !validKind || pageHeaderSize+count*elementSize > len(page) {
		w.fail("page %d has an invalid header", at.page)
		return
	}

	for i := range count {
		// An element has fields of 4 bytes. start is the offset of its key, which the value follows.
		e := page[pageHeaderSize+i*elementSize:]
		field := func(n int) uint64 { return uint64(native.Uint32(e[4*n:])) }
		var flags, start, keySize, valueSize uint64
		if kind == branchPage { // the number of the child page follows these fields
			start = field(0)
			keySize = field(1)
		} else {
			flags = field(0)
			start = field(1)
			keySize = field(2)
			valueSize = field(3)
		}

		withinPage := start+keySize+valueSize <= uint64(len(e))
		allowedBucket := flags == bucketElement && !inline
		validFlags := flags == 0 || allowedBucket
		if keySize == 0 || !withinPage || !validFlags {
			w.fail("page %d has an invalid element", at.page)
			continue
		}

		key := e[start:][:keySize]
		value := e[start+keySize:][:valueSize]
		switch {
		case kind == branchPage:
			w.pending = append(w.pending, place{native.Uint64(e[8:]), at.bucket, at.depth})
		case flags == bucketElement:
			w.bucket(value, place{at.page, string(key), at.depth + 1})
		case at.depth == 1 && w.visit != nil: // a key of a top-level bucket
			w.visit(at.bucket, key, value)
		}
	}
}

// bucket checks the value of a bucket, which has either the number of its root page, or its only
// page.
func (w *walk) bucket(value []byte, at place) {
	switch {
	case len(value) >= bucketSize && native.Uint64(value) != 0:
		w.pending = append(w.pending, place{native.Uint64(value), at.bucket, at.depth})
	case len(value) >= bucketSize+pageHeaderSize:
		w.elements(value[bucketSize:], at, inlinePage)
	default:
		w.fail("page %d has an invalid bucket", at.page)
	}
}

// freeList checks the list of free pages: none of them may be in use.
func (w *walk) freeList(number uint64) {
	page := w.read(number)
	if page == nil {
		return
	}

	count := uint64(native.Uint16(page[10:]))
	list := page[pageHeaderSize:]
	if count == longFreeList {
		count = native.Uint64(list)
		list = list[8:]
	}
	if native.Uint16(page[8:]) != freePage || count > uint64(len(list))/8 {
		w.fail("the list of free pages is invalid")
		return
	}
	for i := range count {
		w.claim(native.Uint64(list[8*i:]))
	}
}
