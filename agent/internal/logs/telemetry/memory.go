package telemetry

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-metrics"
)

// The kinds of metrics, as the letters in a dump.
const (
	gauge   = 'G'
	counter = 'C'
	sample  = 'S'
)

// memorySink sums metrics in buckets. It replaces metrics.InmemSink, whose allocations for each value
// took a seventh of the time of delivering an event. Its dump has the same format. Safe for
// concurrent use; the zero value is empty.
type memorySink struct {
	metrics.BlackholeSink // for the methods that go-metrics does not call in this program

	mu      sync.Mutex
	buckets [retain / bucket]sums // the oldest first
	name    []byte                // reused by add
}

// sums are the metrics of a bucket. A key is the kind, followed by the name.
type sums struct {
	start  time.Time
	values map[string]*metrics.AggregateSample
}

// SetGaugeWithLabels implements metrics.MetricSink.
func (s *memorySink) SetGaugeWithLabels(key []string, value float32, labels []metrics.Label) {
	s.add(gauge, key, value, labels)
}

// IncrCounterWithLabels implements metrics.MetricSink.
func (s *memorySink) IncrCounterWithLabels(key []string, value float32, labels []metrics.Label) {
	s.add(counter, key, value, labels)
}

// AddSampleWithLabels implements metrics.MetricSink.
func (s *memorySink) AddSampleWithLabels(key []string, value float32, labels []metrics.Label) {
	s.add(sample, key, value, labels)
}

var labelReplacer = strings.NewReplacer(" ", "_", ":", "_")

// add records a value in the current bucket. A gauge keeps only its last value; others are summed.
func (s *memorySink) add(kind byte, key []string, value float32, labels []metrics.Label) {
	s.mu.Lock()
	defer s.mu.Unlock()

	// Build the key in a reused buffer: the kind, then the parts of the name and the labels, with
	// dots.
	s.name = append(s.name[:0], kind)
	for i, part := range key {
		if i > 0 {
			s.name = append(s.name, '.')
		}
		s.name = append(s.name, strings.ReplaceAll(part, " ", "_")...)
	}
	for _, label := range labels {
		s.name = append(s.name, '.')
		s.name = append(s.name, labelReplacer.Replace(label.Value)...)
	}

	values := s.current()
	sum := values[string(s.name)]
	if sum == nil || kind == gauge {
		sum = &metrics.AggregateSample{}
		values[string(s.name)] = sum
	}
	sum.Ingest(float64(value), bucket.Seconds())
}

// current returns the values of the current bucket. If the interval of the last one has ended, it
// starts a new bucket and drops the oldest. The caller holds mu.
func (s *memorySink) current() map[string]*metrics.AggregateSample {
	last := &s.buckets[len(s.buckets)-1]
	if start := time.Now().Truncate(bucket); !start.Equal(last.start) {
		copy(s.buckets[:], s.buckets[1:])
		*last = sums{start, make(map[string]*metrics.AggregateSample, len(last.values))}
	}
	return last.values
}

// dump returns a line for each metric of the completed buckets.
func (s *memorySink) dump() (text []byte) {
	s.mu.Lock()
	s.current()                                             // completes the last bucket if its interval has ended
	completed := slices.Clone(s.buckets[:len(s.buckets)-1]) // their values no longer change
	s.mu.Unlock()

	for _, b := range completed {
		for _, key := range slices.Sorted(maps.Keys(b.values)) {
			value := b.values[key].String()
			if key[0] == gauge {
				value = fmt.Sprintf("%.3f", b.values[key].Sum)
			}
			text = fmt.Appendf(text, "[%v][%c] '%s': %s\n", b.start, key[0], key[1:], value)
		}
	}
	return text
}
