package kvfile

import (
	"bytes"
	"fmt"
	"hash/fnv"
	"slices"
	"strings"
	"testing"
)

// model is a small file in bbolt's format, as a list of pages.
type model [][]byte

const modelPageSize = 256

// The pages of a model after its two headers.
const (
	rootOfModel = iota + 2
	branchOfModel
	leafOfModel
	overflowOfModel // the second half of the leaf
	freeListOfModel
	freeOfModel
	spareOfModel // neither used nor listed as free
	pagesOfModel
)

// newModel returns a file with the bucket "large" on pages of its own, and the inline bucket "small".
func newModel() model {
	m := make(model, pagesOfModel)
	m[0] = headerPage(header{root: spareOfModel, free: spareOfModel, pages: pagesOfModel, tx: 4})
	m[1] = headerPage(header{root: rootOfModel, free: freeListOfModel, pages: pagesOfModel, tx: 5})
	m.setSmall(inlineBucket(leaf(0, pair{0, "k", "2"})))
	m[branchOfModel] = branch(branchOfModel, leafOfModel)
	m.setLarge(pair{0, "k", "1"})
	m[freeListOfModel] = rawPage(freeListOfModel, freePage, 1, numbers(freeOfModel))
	return m
}

// setSmall replaces the value of the bucket "small".
func (m model) setSmall(value string) {
	large := pair{bucketElement, "large", string(numbers(branchOfModel, 0))}
	m[rootOfModel] = leaf(rootOfModel, large, pair{bucketElement, "small", value})
}

// setLarge replaces the content of the bucket "large".
func (m model) setLarge(pairs ...pair) {
	m[leafOfModel] = leaf(leafOfModel, pairs...)
	native.PutUint32(m[leafOfModel][12:], 1) // its overflow page
}

// walk returns the sorted pairs that walkPages visits, and its results.
func (m model) walk() (visited string, tx uint64, damage error) {
	file := make([]byte, len(m)*modelPageSize)
	for i, page := range m {
		copy(file[i*modelPageSize:], page)
	}

	var all []string
	visit := func(bucket string, key, value []byte) {
		all = append(all, fmt.Sprintf("%s/%s=%s", bucket, key, value))
	}
	tx, damage = walkPages(bytes.NewReader(file), int64(len(file)), modelPageSize, visit)
	slices.Sort(all)
	return strings.Join(all, " "), tx, damage
}

func numbers(list ...uint64) (b []byte) {
	for _, n := range list {
		b = native.AppendUint64(b, n)
	}
	return b
}

func rawPage(number uint64, kind, count uint16, body []byte) []byte {
	b := native.AppendUint16(native.AppendUint16(numbers(number), kind), count)
	return append(native.AppendUint32(b, 0), body...)
}

func headerPage(h header) []byte {
	body := numbers(0, 0, h.root, 0, h.free, h.pages, h.tx)
	sum := fnv.New64a()
	_, _ = sum.Write(body)
	return rawPage(0, 0, 0, native.AppendUint64(body, sum.Sum64()))
}

// branch returns a page with one child.
func branch(number, child uint64) []byte {
	element := native.AppendUint32(native.AppendUint32(nil, elementSize), 1)
	return rawPage(number, branchPage, 1, append(native.AppendUint64(element, child), 'k'))
}

type pair struct {
	flags      int
	key, value string
}

func leaf(number uint64, pairs ...pair) []byte {
	var elements, data []byte
	for i, p := range pairs {
		start := (len(pairs)-i)*elementSize + len(data)
		for _, field := range []int{p.flags, start, len(p.key), len(p.value)} {
			elements = native.AppendUint32(elements, uint32(field))
		}
		data = append(data, p.key+p.value...)
	}
	return rawPage(number, leafPage, uint16(len(pairs)), append(elements, data...))
}

func inlineBucket(content []byte) string { return string(numbers(0, 0)) + string(content) }

func TestValidPagesAreNoDamage(t *testing.T) {
	t.Parallel()
	const all = "large/k=1 small/k=2"
	for name, tt := range map[string]struct {
		change func(model)
		want   string
	}{
		"the second header is newer": {func(model) {}, all},
		"the first header is newer":  {func(m model) { m[0], m[1] = m[1], m[0] }, all},
		"an empty bucket":            {func(m model) { m.setSmall(inlineBucket(leaf(0))) }, "large/k=1"},
		"no list of free pages": {func(m model) {
			m[1] = headerPage(header{root: rootOfModel, free: noFreeList, pages: pagesOfModel, tx: 5})
		}, all},
		"a long list of free pages": {func(m model) {
			m[freeListOfModel] = rawPage(freeListOfModel, freePage, longFreeList, numbers(1, freeOfModel))
		}, all},
		"a nested bucket, whose keys are no entries": {func(m model) {
			m.setLarge(pair{0, "k", "1"}, pair{bucketElement, "large", inlineBucket(leaf(0, pair{0, "x", ""}))})
		}, all},
	} {
		m := newModel()
		tt.change(m)
		if got, tx, damage := m.walk(); got != tt.want || tx != 5 || damage != nil {
			t.Errorf("%s: got %q of transaction %d, %v", name, got, tx, damage)
		}
	}
}

// The pairs on the other pages are still read.
func TestInvalidPagesAreDamage(t *testing.T) {
	t.Parallel()
	const large, small, all = "large/k=1", "small/k=2", "large/k=1 small/k=2"
	free := func(kind, count uint16, list ...uint64) func(model) {
		return func(m model) { m[freeListOfModel] = rawPage(freeListOfModel, kind, count, numbers(list...)) }
	}
	for name, tt := range map[string]struct {
		change func(model)
		want   string
	}{
		"a damaged header": {func(m model) { m[0][20]++ }, all},
		"more pages than memory": {func(m model) {
			m[1] = headerPage(header{root: rootOfModel, free: freeListOfModel, pages: 1 << 62, tx: 5})
		}, all},
		"a missing end": {func(m model) {
			m[1] = headerPage(header{root: rootOfModel, free: freeListOfModel, pages: pagesOfModel + 1, tx: 5})
		}, all},

		"a loop":                    {func(m model) { m[branchOfModel] = branch(branchOfModel, branchOfModel) }, small},
		"a child beyond the end":    {func(m model) { m[branchOfModel] = branch(branchOfModel, pagesOfModel) }, small},
		"a branch without children": {func(m model) { native.PutUint16(m[branchOfModel][10:], 0) }, small},
		"a page of another place":   {func(m model) { native.PutUint64(m[leafOfModel], spareOfModel) }, small},
		"a page of another kind":    {func(m model) { native.PutUint16(m[leafOfModel][8:], freePage) }, small},
		"too many elements":         {func(m model) { native.PutUint16(m[leafOfModel][10:], 32) }, small},
		"an overflow beyond the end": {func(m model) {
			native.PutUint32(m[leafOfModel][12:], pagesOfModel-leafOfModel)
		}, small},
		"an overflow into a used page": {func(m model) {
			m[branchOfModel] = branch(branchOfModel, spareOfModel)
			m[spareOfModel] = leaf(spareOfModel, pair{0, "k", "1"})
			native.PutUint32(m[freeListOfModel][12:], spareOfModel-freeListOfModel)
			native.PutUint16(m[freeListOfModel][10:], 0)
		}, all},

		"an empty key":            {func(m model) { m.setLarge(pair{0, "", "x"}, pair{0, "k", "1"}) }, all},
		"unknown flags":           {func(m model) { m.setLarge(pair{2, "x", "x"}, pair{0, "k", "1"}) }, all},
		"a value beyond its page": {func(m model) { native.PutUint32(m[leafOfModel][28:], 2*modelPageSize) }, small},
		"a cut bucket":            {func(m model) { m.setSmall("short") }, large},
		"an inline bucket, cut":   {func(m model) { m.setSmall(inlineBucket(nil)) }, large},
		"an inline branch": {func(m model) {
			m.setSmall(inlineBucket(branch(0, spareOfModel)))
			m[spareOfModel] = leaf(spareOfModel)
		}, large},
		"a bucket in an inline one": {func(m model) {
			m.setSmall(inlineBucket(leaf(0, pair{bucketElement, "x", inlineBucket(leaf(0))})))
		}, large},

		"a free header":             {free(freePage, 1, 1), all},
		"a free page in use":        {free(freePage, 1, leafOfModel), all},
		"a free overflow page":      {free(freePage, 1, overflowOfModel), all},
		"a page that is free twice": {free(freePage, 2, freeOfModel, freeOfModel), all},
		"a list of another kind":    {free(leafPage, 1, freeOfModel), all},
		"a list beyond its page":    {free(freePage, modelPageSize/8, freeOfModel), all},
	} {
		m := newModel()
		tt.change(m)
		if got, _, damage := m.walk(); got != tt.want || !isDamage(damage) {
			t.Errorf("%s: got %q, %v", name, got, damage)
		}
	}
}
