package render

import (
	"bytes"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"text/template"
	"text/template/parse"
)

const (
	// MaxSize is the maximum size of a result, in bytes.
	MaxSize = 16 << 20
	// maxActions limits the bytes between {{ and }}. The parser needs a hundred times as much.
	maxActions = 1 << 20
	// maxParts limits the result of split.
	maxParts = 1_000_000
	// maxNesting limits nested actions, also across calls of templates by templates.
	maxNesting = 10_000
	// An execution may take baseSteps, and itemSteps for each server and entry: enough to compare
	// each of 1,000 servers with all others. Unlike a time, this gives the same result on a busy host.
	baseSteps = 1_000_000
	itemSteps = 10_000
)

var errTooLarge = fmt.Errorf("the result is larger than %d bytes", MaxSize)

func endless(cause string) error { return fmt.Errorf("%s; look for an endless loop", cause) }

// bound returns an error if a text is larger than MaxSize.
func bound(text string) (string, error) {
	if len(text) > MaxSize {
		return "", errTooLarge
	}
	return text, nil
}

// printf is fmt.Sprintf within MaxSize. Widths and repeated arguments can make a short format fill the
// memory, so they are estimated first.
func printf(format string, args ...any) (string, error) {
	var size, longest, widest int64
	for _, arg := range args {
		longest = max(longest, textSize(reflect.ValueOf(arg)))
		if n, ok := arg.(int); ok {
			widest = max(widest, min(int64(n), MaxSize), min(-int64(n), MaxSize))
		}
	}
	inVerb := false
	number := int64(0)
	for _, c := range []byte(format) {
		if inVerb && c >= '0' && c <= '9' {
			number = min(10*number+int64(c-'0'), MaxSize)
			continue
		}
		size = size + number
		number = 0
		switch {
		case inVerb && c == '[':
			size += longest
		case inVerb && c == '*':
			size += widest
		case c == '%':
			inVerb = !inVerb
		default:
			inVerb = inVerb && strings.IndexByte("+-# .]", c) >= 0
		}
	}
	if size > 4*MaxSize {
		return "", errTooLarge
	}
	return bound(fmt.Sprintf(format, args...))
}

// checkActions refuses a text for which the parser would exhaust the memory.
func checkActions(name, text string) error {
	for size, rest := 0, text; size <= maxActions; {
		_, after, found := strings.Cut(rest, "{{")
		if !found {
			return nil
		}
		var action string
		action, rest, _ = strings.Cut(after, "}}")
		size += len("{{}}") + len(action)
	}
	return fmt.Errorf("template: %s: its actions are larger than %d MiB together", name, maxActions>>20)
}

var controlPattern = regexp.MustCompile(`\{\{-?\s*(else\s+)?(if|range|with|block|define|end)\b`)

// checkNesting refuses a text that would overflow the stack of the parser.
func checkNesting(name, text string) error {
	var outer []int // the depth before each open action; "else if" nests, but shares its end
	for depth, at := 0, 0; ; {
		m := controlPattern.FindStringSubmatchIndex(text[at:])
		if m == nil {
			return nil
		}
		word := text[at+m[4] : at+m[5]]
		at += m[1]
		switch {
		case word != "end":
			if m[2] < 0 {
				outer = append(outer, depth)
			}
			depth++
		case len(outer) > 0:
			depth = outer[len(outer)-1]
			outer = outer[:len(outer)-1]
		}
		if depth > maxNesting {
			return fmt.Errorf("template: %s:%d: actions are nested more than %d deep", name, 1+strings.Count(text[:at], "\n"), maxNesting)
		}
	}
}

// checkpoint is a place where an execution can be stopped. text/template has no hook for that, so
// each loop and template gets a text of its own, which output recognises by its address.
type checkpoint struct {
	tmpl  *template.Template
	node  parse.Node
	steps int // commands until the next checkpoint, at most
	depth int // at the start of a template, 1 plus its nesting; the negative at its end
}

func addCheckpoints(t *template.Template) map[*byte]checkpoint {
	all := map[*byte]checkpoint{}
	mark := func(c checkpoint) parse.Node {
		text := []byte{0}
		all[&text[0]] = c
		return &parse.TextNode{NodeType: parse.NodeText, Text: text}
	}
	for _, tmpl := range t.Templates() {
		if tmpl.Tree == nil {
			continue
		}
		depth := 0
		deepest := 0
		var steps func(*parse.ListNode) int
		steps = func(list *parse.ListNode) (n int) {
			if list == nil {
				return 0
			}
			depth++
			deepest = max(deepest, depth)
			defer func() { depth-- }()
			for _, node := range list.Nodes {
				switch node := node.(type) {
				case *parse.IfNode:
					n += commands(node.Pipe) + max(steps(node.List), steps(node.ElseList))
				case *parse.WithNode:
					n += commands(node.Pipe) + max(steps(node.List), steps(node.ElseList))
				case *parse.RangeNode:
					n += commands(node.Pipe) + steps(node.ElseList)
					node.List.Nodes = slices.Insert(node.List.Nodes, 0, mark(checkpoint{tmpl, node.Pipe, 1 + steps(node.List), 0}))
				default:
					n += commands(node)
				}
			}
			return n
		}
		root := tmpl.Root
		cost := 1 + steps(root)
		first := checkpoint{tmpl, &parse.TextNode{Pos: root.Pos}, cost, deepest}
		last := checkpoint{depth: -deepest}
		root.Nodes = slices.Concat([]parse.Node{mark(first)}, root.Nodes, []parse.Node{mark(last)})
	}
	return all
}

func commands(node parse.Node) (n int) {
	eachPipe(reflect.ValueOf(node), func(pipe *parse.PipeNode) { n += len(pipe.Cmds) })
	return n
}

// output collects the result of an execution, and ends it at a limit.
type output struct {
	text         bytes.Buffer
	name         string
	checkpoints  map[*byte]checkpoint
	steps, limit int
	depth        int
	budget       *budget
}

func (t *Template) newOutput(data Data) *output {
	items := int64(len(data.entries))
	for _, s := range data.Services {
		items += int64(1 + len(s.Servers))
	}
	t.budget.begin(items, data.entries)
	return &output{
		name:        t.tmpl.Name(),
		checkpoints: t.checkpoints,
		limit:       int(min(baseSteps+itemSteps*items, 1<<30)),
		budget:      &t.budget,
	}
}

func (o *output) Write(p []byte) (int, error) {
	if len(p) == 1 {
		if c, ok := o.checkpoints[&p[0]]; ok {
			return 1, o.pass(c)
		}
	}
	if o.text.Len()+len(p) > MaxSize {
		return 0, fmt.Errorf("template: %s: %w", o.name, errTooLarge)
	}
	return o.text.Write(p)
}

func (o *output) pass(c checkpoint) error {
	o.steps = o.steps + c.steps
	o.depth = o.depth + c.depth
	var cause string
	switch {
	case c.depth < 0:
		return nil
	case o.depth > maxNesting:
		cause = fmt.Sprintf("templates call each other more than %d deep", maxNesting)
	case o.steps > o.limit:
		cause = fmt.Sprintf("it takes more than %d steps", o.limit)
	default:
		cause = o.budget.lateness()
		if cause == "" {
			return nil
		}
	}
	at, _ := c.tmpl.ErrorContext(c.node)
	return fmt.Errorf("template: %s: %w", at, endless(cause))
}
