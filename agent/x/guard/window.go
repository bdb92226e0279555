package guard

import (
	"math"
	"time"
)

// Window limits how many members may be removed because they failed in a period of time: at most
// Ratio of the size at the start of the window, rounded up. A window starts with the first removal
// after the previous one ended. Members that left do not count. The zero value has no limit.
type Window struct {
	Length time.Duration // of each window
	Ratio  float64       // above 0 up to 1; 0 or less means no limit

	spent Spent
}

// Spent is the state of the current window. Another process can continue with it. The zero value
// means no window.
type Spent struct {
	Begin   time.Time `json:"begin"`
	Size    int       `json:"size"`    // of the set at the start
	Removed int       `json:"removed"` // since the start
}

// Budget returns how many members may still be removed from a set of the given size, or -1 without
// a limit.
func (w *Window) Budget(now time.Time, size int) int {
	if w.Ratio <= 0 {
		return -1
	}
	if w.over(now) {
		return w.limit(size)
	}
	return max(0, w.limit(w.spent.Size)-w.spent.Removed)
}

// Spend records that n failed members were removed from a set of the given size.
func (w *Window) Spend(now time.Time, size, n int) {
	if n <= 0 {
		return
	}
	if w.over(now) {
		w.spent = Spent{Begin: now, Size: size}
	}
	w.spent.Removed += n
}

// Refund takes back removals for members that have returned or were replaced, so that the set has the
// given size again.
func (w *Window) Refund(size int) { w.spent.Removed = min(w.spent.Removed, max(0, w.spent.Size-size)) }

// Spent returns the state of the current window, or of the last one.
func (w *Window) Spent() Spent { return w.spent }

// Resume continues a window, for example of an earlier process. A window that starts in the future
// is ignored.
func (w *Window) Resume(s Spent) { w.spent = s }

// Ends returns the end of the current window. If there is none, that is in the past.
func (w *Window) Ends() time.Time { return w.spent.Begin.Add(w.Length) }

func (w *Window) over(now time.Time) bool {
	return w.spent.Begin.IsZero() || now.Before(w.spent.Begin) || !now.Before(w.Ends())
}

func (w *Window) limit(size int) int { return int(math.Ceil(w.Ratio * float64(size))) }
