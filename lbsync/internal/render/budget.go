package render

import (
	"fmt"
	"io"
	"reflect"
	"regexp"
	"regexp/syntax"
	"runtime/metrics"
	"strings"
	"text/template"
	"time"

	"github.com/gossip/gossip/agent/api"
)

const (
	// An execution may use the processor for baseTime, for itemTime with each server and entry, and for
	// byteTime with each byte of entries. Unlike elapsed time, this does not grow on a busy host.
	baseTime = 500 * time.Millisecond
	itemTime = 5 * time.Millisecond
	byteTime = 250 * time.Nanosecond
	// maxTime limits the elapsed time.
	maxTime = time.Minute
	// maxKept limits the texts that variables keep, in bytes.
	maxKept = 128 << 20
	// maxPattern limits regular expressions, whose compilation cannot be stopped.
	maxPattern = 256 << 10
	// maxCaptures limits the groups of a regular expression times its characters. A match can keep the
	// positions of all groups for each character, with 32 bytes each.
	maxCaptures = 4_000_000
)

// budget ends an execution with few, but expensive steps: those on large texts and lists.
type budget struct {
	base, limit time.Duration // processor time: without any input, and for this execution
	start       time.Time
	before      time.Duration // threadTime at the start
	nextCheck   time.Duration // elapsed time before which no limit can be reached
	resultBytes int64         // bytes in the results of functions
	heap        int64         // liveHeap at the start
}

// begin starts an execution, which must stay on its thread.
func (b *budget) begin(items int64, entries []api.Entry) {
	limit := b.base + time.Duration(items)*itemTime
	for _, e := range entries {
		limit += time.Duration(len(e.Value)) * byteTime
	}
	limit = min(limit.Round(time.Millisecond), maxTime)
	*b = budget{base: b.base, limit: limit, nextCheck: limit, start: time.Now(), before: threadTime(), heap: liveHeap()}
}

// exceededTime returns which time limit the execution has exceeded, as a clause; empty if none. It
// reads the processor time only when enough time has elapsed to reach the limit.
func (b *budget) exceededTime() string {
	elapsed := time.Since(b.start)
	if elapsed < b.nextCheck {
		return ""
	}
	if elapsed > maxTime {
		return fmt.Sprintf("it runs for more than %v", maxTime)
	}

	left := b.limit - (threadTime() - b.before)
	if left < 0 {
		return fmt.Sprintf("it uses more than %v of CPU time", b.limit)
	}
	b.nextCheck = min(elapsed+left, maxTime)
	return ""
}

// guard wraps each function so that it fails when the budget of time or memory is spent. The
// wrappers panic, because not all functions return an error; text/template reports both alike.
func (b *budget) guard(funcs template.FuncMap) template.FuncMap {
	guarded := template.FuncMap{}
	for name, f := range funcs {
		inner := reflect.ValueOf(f)
		call := inner.Call
		if inner.Type().IsVariadic() {
			call = inner.CallSlice
		}

		guarded[name] = reflect.MakeFunc(inner.Type(), func(args []reflect.Value) []reflect.Value {
			// Many large arguments, as for print, could fill the memory within a single call.
			if inner.Type().IsVariadic() && textSize(args[len(args)-1]) > 2*MaxSize {
				panic(errTooLarge)
			}
			results := call(args)

			// The sum of all results overstates the memory in use, because the template may have
			// dropped many. So once the sum exceeds the limit, measure how much the heap has grown.
			b.resultBytes += textSize(results[0])
			if b.resultBytes > maxKept && liveHeap()-b.heap > maxKept {
				panic(endless(fmt.Sprintf("it keeps more than %d MiB of text", maxKept>>20)))
			}
			if cause := b.exceededTime(); cause != "" {
				panic(endless(cause))
			}
			return results
		}).Interface()
	}
	return guarded
}

// textSize returns the approximate size of a text or list in bytes, and 0 for other values.
func textSize(v reflect.Value) (n int64) {
	switch v.Kind() {
	case reflect.String:
		return int64(v.Len())
	case reflect.Interface:
		return textSize(v.Elem())
	case reflect.Slice:
		if v.Type().Elem().Kind() == reflect.Interface {
			for i := range v.Len() {
				n += textSize(v.Index(i))
			}
		}
		return n + int64(v.Len())*int64(v.Type().Elem().Size()) //nolint:gosec // a small size
	default:
		return 0
	}
}

// liveHeap returns the bytes that the process used at the last garbage collection.
func liveHeap() int64 {
	sample := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(sample)
	return int64(sample[0].Value.Uint64()) //nolint:gosec // the size of the memory
}

// regexMatch is regexp.MatchString within the budget: one call can take minutes.
func (b *budget) regexMatch(pattern, text string) (bool, error) {
	if err := checkPattern(pattern); err != nil {
		return false, err
	}
	re, err := regexp.Compile(pattern)
	if err != nil {
		return false, err
	}

	// A short text or a plain literal is matched quickly, and needs no time limit.
	literal, complete := re.LiteralPrefix()
	plainLiteral := complete && literal == pattern
	if len(text) < 1<<10 || plainLiteral {
		return re.MatchString(text), nil
	}
	return re.MatchReader(&timedReader{strings.NewReader(text), b}), nil // guard reports an early end
}

// checkPattern refuses a regular expression that would exhaust the time or the memory.
func checkPattern(pattern string) error {
	if len(pattern) > maxPattern {
		return fmt.Errorf("the pattern is larger than %d KiB", maxPattern>>10)
	}
	parsed, err := syntax.Parse(pattern, syntax.Perl)
	if err != nil {
		return err
	}
	if groups := parsed.MaxCap(); int64(groups)*characters(parsed) > maxCaptures {
		return fmt.Errorf("the pattern has too many groups for its size (%d); write (?:x) in place of (x)", groups)
	}
	return nil
}

// characters returns the number of characters and classes in a regular expression. x{3} has three.
func characters(re *syntax.Regexp) (n int64) {
	switch re.Op {
	case syntax.OpLiteral:
		return int64(len(re.Rune))
	case syntax.OpCharClass, syntax.OpAnyChar, syntax.OpAnyCharNotNL:
		return 1
	case syntax.OpRepeat:
		return int64(max(re.Min, re.Max, 1)) * characters(re.Sub[0])
	default:
		for _, sub := range re.Sub {
			n += characters(sub)
		}
		return n
	}
}

// timedReader ends early when the time is over.
type timedReader struct {
	text   *strings.Reader
	budget *budget
}

func (r *timedReader) ReadRune() (c rune, size int, err error) {
	checkDue := r.text.Len()%64 < 4 // about every 64 bytes; a character has up to 4
	if checkDue && r.budget.exceededTime() != "" {
		return 0, 0, io.EOF
	}
	return r.text.ReadRune()
}
