// Package command runs the programs that check and reload load balancers. It uses no shell, and
// limits the time and the output. At the time limit, it also ends all programs that they
// started.
package command

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/x/subprocess"
)

// MaxOutput is the maximum size of the output in bytes. The end is kept.
const MaxOutput = 64 << 10

// outputGrace is how long to wait, after a program has exited, for output of programs that it has started.
const outputGrace = time.Second

// maxReason limits the output in an error.
const maxReason = 800

// Run runs argv for at most the limit. env is added to the environment, as KEY=VALUE. It returns
// standard output and standard error together. Errors contain the program and its output on one
// line, and wrap exec.ErrNotFound, context.DeadlineExceeded or an *exec.ExitError.
func Run(ctx context.Context, limit time.Duration, argv []string, env ...string) (string, error) {
	return Environment{Variables: append(os.Environ(), env...)}.Run(ctx, limit, argv)
}

// Environment is the variables of a program.
type Environment struct {
	Variables []string // as KEY=VALUE; the last value of a key applies
	Secrets   []string // as KEY=VALUE; in the output, $KEY replaces the value
	Name      string   // of the program in the error of its exit code, if argv[0] only starts it
}

// minSecret is the length from which a value is hidden. Shorter ones also match ordinary words.
const minSecret = 6

// hide replaces the secrets in the output by $KEY, because HAProxy quotes the words that it
// rejects.
func (e Environment) hide(out string) string {
	value := func(s string) string {
		_, value, _ := strings.Cut(s, "=")
		return value
	}
	longestFirst := func(a, b string) int { return len(value(b)) - len(value(a)) }

	var pairs []string
	for _, s := range slices.SortedStableFunc(slices.Values(e.Secrets), longestFirst) {
		if key, value, _ := strings.Cut(s, "="); len(value) >= minSecret {
			pairs = append(pairs, value, "$"+key)
		}
	}
	return strings.NewReplacer(pairs...).Replace(out)
}

// Run is like the function Run, but the program gets only the variables and secrets of e.
func (e Environment) Run(ctx context.Context, limit time.Duration, argv []string) (string, error) {
	// The error for a timeout names the time that the program really had: ctx may end first.
	effectiveLimit := limit
	if deadline, ok := ctx.Deadline(); ok {
		remaining := max(0, time.Until(deadline))
		effectiveLimit = min(limit, remaining.Round(100*time.Millisecond))
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()

	p, err := subprocess.Start(ctx, argv, slices.Concat(e.Variables, e.Secrets), nil, MaxOutput)
	var out string
	if err == nil {
		err = p.Wait()
		grace, cancel := context.WithTimeout(context.Background(), outputGrace)
		defer cancel()
		tail, _ := p.Output(grace)
		out = e.hide(string(tail))
		// A balancer that the program has started in the background must be able to print as long as it runs.
		go p.Follow(context.Background())
	}

	if ctxErr := ctx.Err(); ctxErr != nil && err != nil {
		if errors.Is(ctxErr, context.DeadlineExceeded) {
			return out, fmt.Errorf("%s: took longer than %v: %w", argv[0], effectiveLimit, ctxErr)
		}
		return out, fmt.Errorf("%s: %w", argv[0], ctxErr)
	}
	if errors.Is(err, exec.ErrNotFound) {
		return "", fmt.Errorf("%s: %w; install it, or use its full path", argv[0], exec.ErrNotFound)
	}
	if err != nil {
		name := cmp.Or(e.Name, argv[0])
		if reason := Reason(out); reason != "" {
			return out, fmt.Errorf("%s: %w: %s", name, err, reason)
		}
		return out, fmt.Errorf("%s: %w", name, err)
	}
	return out, nil
}

// Reason shortens output to one line: the errors of HAProxy or nginx, or else all lines.
func Reason(output string) string {
	isSpaceOrControl := func(r rune) bool { return r <= ' ' || r == 0x7f }
	var alerts, all []string
	for line := range strings.Lines(output) {
		line = strings.Join(strings.FieldsFunc(line, isSpaceOrControl), " ")
		if line == "" {
			continue
		}
		all = append(all, line)
		if strings.Contains(line, "[ALERT]") || strings.Contains(line, "[emerg]") {
			alerts = append(alerts, line)
		}
	}
	if len(alerts) > 0 {
		all = alerts
	}

	text := strings.Join(all, "; ")
	if len(text) > maxReason {
		text = strings.ToValidUTF8(text[:maxReason], "") + " ..."
	}
	return text
}

// Warnings returns the warnings of HAProxy or nginx.
func Warnings(output string) []string {
	var out []string
	for line := range strings.Lines(output) {
		if strings.Contains(line, "[WARNING]") || strings.Contains(line, "[warn]") {
			out = append(out, strings.TrimSpace(line))
		}
	}
	return out
}
