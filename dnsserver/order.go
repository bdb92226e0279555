package dnsserver

import (
	"math/rand/v2"

	"github.com/gossip/gossip/dnsserver/zone"
)

// picker selects and orders the records of answers. It is used by one goroutine.
type picker struct {
	distances func() *zone.Distances // nil: unknown

	// Buffers that are reused for each answer.
	places []int32   // indexes of records, in the order of the answer
	keys   []float64 // random keys for weighted sampling
}

// pick chooses n records of a set for an answer, and returns their indexes in the order of the
// answer. want is how many records the answer should have; n is lower if not all of them fit. The
// result is valid until the next call.
func (p *picker) pick(set *zone.RRset, n, want int) []int32 {
	total := set.Len()
	if cap(p.places) < total {
		p.places = make([]int32, total)
	}
	places := p.places[:total]
	for i := range places {
		places[i] = int32(i)
	}

	switch {
	case set.Order == zone.OrderStable || set.Type == zone.TypeTXT:
		// The records keep the order that they have in the zone.
	case set.Order == zone.OrderNearest && p.distances != nil:
		// The nearest come first. Records in the same band of distance are shuffled.
		rank := set.Rank(p.distances())
		copy(places, rank.Order)
		for i := range n {
			swapRandom(places, i, int(rank.Bands[i]))
		}
	default:
		p.shuffleByPriority(set, places, n, want)
	}
	return places[:n]
}

// shuffleByPriority puts randomly chosen records into the first n places, one SRV priority after the
// other. A set of another type counts as one priority. maxAnswers is the limit for the records of an
// answer. If that limit excludes some records of a priority, their weights decide which ones.
func (p *picker) shuffleByPriority(set *zone.RRset, places []int32, n, maxAnswers int) {
	hasWeights := set.Type == zone.TypeSRV || set.Weights != nil
	for start := 0; start < n; {
		end := priorityEnd(set, start)
		if hasWeights && end > maxAnswers {
			p.drawKeys(set, start, end)
			p.sample(places[start:end], start, maxAnswers-start)
		} else {
			for i := start; i < min(n, end); i++ { // partial Fisher-Yates shuffle
				swapRandom(places, i, end)
			}
		}
		start = end
	}
}

// swapRandom moves a random element of places[i:end] to i.
func swapRandom(places []int32, i, end int) {
	j := i + rand.IntN(end-i)
	places[i], places[j] = places[j], places[i]
}

// priorityEnd returns the end of the records that have the same SRV priority as the one at start.
func priorityEnd(set *zone.RRset, start int) int {
	if set.Type != zone.TypeSRV {
		return set.Len()
	}
	end := start + 1
	for end < len(set.SRV) && set.SRV[end].Priority == set.SRV[start].Priority {
		end++
	}
	return end
}

// drawKeys draws a random key for each record from start to end. The records with the smallest keys
// are chosen, which gives each a chance in proportion to its weight (Efraimidis and Spirakis,
// "Weighted random sampling with a reservoir", 2006, in logarithms). The set must have weights.
func (p *picker) drawKeys(set *zone.RRset, start, end int) {
	p.keys = p.keys[:0]

	for i := start; i < end; i++ {
		var w uint16
		if set.Type == zone.TypeSRV {
			w = set.SRV[i].Weight
		} else {
			w = set.Weights[i]
		}
		p.keys = append(p.keys, rand.ExpFloat64()/float64(max(w, 1)))
	}
}

// sample writes the indexes of the n records with the smallest keys to the front of places, sorted
// by key. base is the index of the record that has the first key.
func (p *picker) sample(places []int32, base, n int) {
	kept := 0
	for i, key := range p.keys {
		if kept == n && (n == 0 || key >= p.keys[int(places[n-1])-base]) {
			continue // n records with smaller keys are kept already
		}

		// Insert the record at its position. If n were kept, the last one drops out.
		kept = min(kept+1, n)
		j := kept - 1
		for ; j > 0 && p.keys[int(places[j-1])-base] > key; j-- {
			places[j] = places[j-1]
		}
		places[j] = int32(base + i)
	}
}
