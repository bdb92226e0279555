// Package filter evaluates Consul's filter expressions, such as `v2 in Tags and Meta.env == prod`. It
// is pure, and the only importer of go-bexpr. Later versions of that library reject selectors that
// Consul's clients use, such as Checks.Status.
package filter

import (
	"fmt"
	"reflect"
	"strings"

	"github.com/hashicorp/go-bexpr"
)

// Limits of an expression. The time to parse it grows fourfold with each level of parentheses.
const (
	maxLength = 4096
	maxDepth  = 4
	maxSteps  = 300_000 // of the parser
)

// Filter selects values of one type. A nil Filter selects all. It is not safe for concurrent use.
type Filter struct{ evaluator *bexpr.Evaluator }

// Compile returns a Filter for values of type T, whose exported fields are the selectors. For an empty
// expression it returns nil.
func Compile[T any](expression string) (*Filter, error) {
	switch {
	case expression == "":
		return nil, nil //nolint:nilnil // selects all
	case len(expression) > maxLength:
		return nil, fmt.Errorf("the expression has %d bytes, and the limit is %d", len(expression), maxLength)
	case depth(expression) > maxDepth:
		return nil, fmt.Errorf("the expression has more than %d levels of parentheses", maxDepth)
	}

	// Parse once with a limit on the steps, because the evaluator parses without one.
	_, err := bexpr.Parse("", []byte(expression), bexpr.MaxExpressions(maxSteps))
	if err != nil && strings.Contains(err.Error(), "max number of") { // the library does not export this error
		return nil, fmt.Errorf("the expression needs more than %d steps to parse; use fewer parentheses", maxSteps)
	}
	if err != nil {
		return nil, err
	}

	evaluator, err := bexpr.CreateEvaluatorForType(expression, nil, reflect.TypeFor[T]())
	if err != nil {
		return nil, err
	}
	return &Filter{evaluator}, nil
}

// depth returns the deepest level of parentheses outside of quoted values.
func depth(expression string) (deepest int) {
	level := 0
	var quote rune // that has opened the present value; 0 outside of quotes
	for _, r := range expression {
		switch {
		case r == quote:
			quote = 0
		case quote != 0:
			// Parentheses in a quoted value do not count.
		case r == '"' || r == '`':
			quote = r
		case r == '(':
			level++
			deepest = max(deepest, level)
		case r == ')':
			level--
		}
	}
	return deepest
}

// Match reports whether a value is selected.
func (f *Filter) Match(value any) (bool, error) {
	if f == nil {
		return true, nil
	}
	return f.evaluator.Evaluate(value)
}
