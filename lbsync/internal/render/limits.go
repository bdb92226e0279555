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
	var longest int64 // size of the largest argument
	var widest int64  // largest width that an argument can give to "*"
	for _, arg := range args {
		longest = max(longest, textSize(reflect.ValueOf(arg)))
		if n, ok := arg.(int); ok {
			widest = max(widest, min(int64(n), MaxSize), min(-int64(n), MaxSize))
		}
	}

	// Add up what the verbs can produce beyond one copy of each argument.
	var size int64
	var number int64 // the width, precision or index that is being read
	inVerb := false
	for _, c := range []byte(format) {
		if inVerb && c >= '0' && c <= '9' {
			number = min(10*number+int64(c-'0'), MaxSize)
			continue
		}
		size += number
		number = 0

		switch {
		case inVerb && c == '[': // an index, as in %[1]s, can repeat any argument
			size += longest
		case inVerb && c == '*': // the width is an argument
			size += widest
		case c == '%': // begins a verb, or ends "%%"
			inVerb = !inVerb
		default: // flags continue a verb, and any other character ends it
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
	size := 0
	rest := text
	for size <= maxActions {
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
	// outer is a stack with the depth before each open action, which its "end" restores. An
	// "else if" goes one level deeper, but has no "end" of its own, and so gets no entry.
	var outer []int
	depth := 0
	at := 0
	for {
		m := controlPattern.FindStringSubmatchIndex(text[at:])
		if m == nil {
			return nil
		}
		afterElse := m[2] >= 0          // the first group of the pattern has matched
		word := text[at+m[4] : at+m[5]] // the second group: "if", "range", "end" and so on
		at += m[1]

		switch {
		case word != "end":
			if !afterElse {
				outer = append(outer, depth)
			}
			depth++
		case len(outer) > 0:
			depth = outer[len(outer)-1]
			outer = outer[:len(outer)-1]
		}
		if depth > maxNesting {
			line := 1 + strings.Count(text[:at], "\n")
			return fmt.Errorf("template: %s:%d: actions are nested more than %d deep", name, line, maxNesting)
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

// addCheckpoints inserts a checkpoint at the start and the end of each template, and at the start
// of each loop body. It returns them by the address of their text.
func addCheckpoints(t *template.Template) map[*byte]checkpoint {
	all := map[*byte]checkpoint{}
	for _, tmpl := range t.Templates() {
		if tmpl.Tree == nil {
			continue
		}

		w := checkpointWalker{tmpl: tmpl, checkpoints: all}
		root := tmpl.Root
		steps := w.walk(root, 1)

		// A call of the template adds its deepest nesting to the depth, and its end subtracts it
		// again.
		start := &parse.TextNode{Pos: root.Pos} // only gives errors a position
		enter := w.marker(checkpoint{tmpl: tmpl, node: start, steps: 1 + steps, depth: w.deepest})
		leave := w.marker(checkpoint{depth: -w.deepest})
		root.Nodes = slices.Concat([]parse.Node{enter}, root.Nodes, []parse.Node{leave})
	}
	return all
}

// checkpointWalker inserts the checkpoints into the loops of one template.
type checkpointWalker struct {
	tmpl        *template.Template
	checkpoints map[*byte]checkpoint
	deepest     int // the deepest nesting that walk has seen
}

// marker registers a checkpoint, and returns the text node whose output triggers it.
func (w *checkpointWalker) marker(c checkpoint) parse.Node {
	text := []byte{0}
	w.checkpoints[&text[0]] = c
	return &parse.TextNode{NodeType: parse.NodeText, Text: text}
}

// walk returns how many commands one run of a list executes at most; depth is the nesting of the
// list. The bodies of loops are not included: each gets a checkpoint that counts its commands in
// each iteration.
func (w *checkpointWalker) walk(list *parse.ListNode, depth int) (steps int) {
	if list == nil {
		return 0
	}
	w.deepest = max(w.deepest, depth)

	inner := depth + 1
	for _, node := range list.Nodes {
		switch node := node.(type) {
		case *parse.IfNode:
			steps += commands(node.Pipe) + max(w.walk(node.List, inner), w.walk(node.ElseList, inner))
		case *parse.WithNode:
			steps += commands(node.Pipe) + max(w.walk(node.List, inner), w.walk(node.ElseList, inner))
		case *parse.RangeNode:
			steps += commands(node.Pipe) + w.walk(node.ElseList, inner)
			bodySteps := w.walk(node.List, inner)
			marker := w.marker(checkpoint{tmpl: w.tmpl, node: node.Pipe, steps: 1 + bodySteps})
			node.List.Nodes = slices.Insert(node.List.Nodes, 0, marker)
		default:
			steps += commands(node)
		}
	}
	return steps
}

// commands counts the commands in a node, at any depth.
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

// Write adds p to the result, unless it is the text of a checkpoint. Its error ends the execution.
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

// pass counts a checkpoint that the execution has reached. It returns an error if the depth, the
// steps or the time exceed their limit.
func (o *output) pass(c checkpoint) error {
	o.steps += c.steps
	o.depth += c.depth

	var cause string
	switch {
	case c.depth < 0: // the end of a template
		return nil
	case o.depth > maxNesting:
		cause = fmt.Sprintf("templates call each other more than %d deep", maxNesting)
	case o.steps > o.limit:
		cause = fmt.Sprintf("it takes more than %d steps", o.limit)
	default:
		cause = o.budget.exceededTime()
		if cause == "" {
			return nil
		}
	}
	at, _ := c.tmpl.ErrorContext(c.node)
	return fmt.Errorf("template: %s: %w", at, endless(cause))
}
