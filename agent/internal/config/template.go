package config

import (
	"errors"
	"fmt"
	"maps"
	"reflect"
	"strings"
	syntax "text/template/parse"

	"github.com/hashicorp/go-sockaddr"
	"github.com/hashicorp/go-sockaddr/template"
)

// ErrNoAddress means that a template has no result.
var ErrNoAddress = errors.New("finds no address on this host")

// expandTemplate evaluates a go-sockaddr template such as "{{ GetPrivateIP }}:7946". The result
// must be exactly one address. Text without a template is returned unchanged.
func expandTemplate(text string) (string, error) {
	if !IsTemplate(text) {
		return text, nil
	}
	out, err := evaluate(text)
	if err != nil {
		return "", fmt.Errorf("template %s: %w", text, err)
	}

	out = strings.TrimSpace(out)
	onlyPort := strings.HasPrefix(out, ":") && !strings.HasPrefix(out, "::")
	switch {
	case out == "" || onlyPort:
		return "", fmt.Errorf("template %s %w", text, ErrNoAddress)
	case strings.ContainsAny(out, " \t\n"):
		return "", fmt.Errorf("template %s finds several addresses: %s (narrow it down, for example with '| limit 1')",
			text, strings.Join(strings.Fields(out), " "))
	}
	return out, nil
}

// errControl means that a template has syntax that evaluate does not support.
var errControl = errors.New("variables and control structures are not supported: use only text and the functions of go-sockaddr")

// evaluate does the same as template.Parse of go-sockaddr, with the same functions and parser. It
// does not use text/template to execute the template: that package looks up methods by name, so the
// linker must keep every exported method of every type. This made the program 1.9 MiB larger and
// added 1.1 MiB to the memory of every agent.
func evaluate(text string) (string, error) {
	addrs, err := sockaddr.GetAllInterfaces()
	if err != nil {
		return "", fmt.Errorf("read the addresses of this host: %w", err)
	}

	e := evaluator{dot: addrs, funcs: map[string]any{"printf": fmt.Sprintf}}
	for _, funcs := range []map[string]any{template.SourceFuncs, template.SortFuncs, template.FilterFuncs, template.HelperFuncs} {
		maps.Copy(e.funcs, funcs)
	}
	trees, err := syntax.Parse("address", text, "", "", e.funcs)
	if err != nil {
		return "", err
	}

	var out strings.Builder
	for _, node := range trees["address"].Root.Nodes {
		switch node := node.(type) {
		case *syntax.TextNode:
			out.Write(node.Text)
		case *syntax.ActionNode:
			v, err := e.pipe(node.Pipe)
			if err != nil {
				return "", err
			}
			fmt.Fprint(&out, v)
		case *syntax.CommentNode: // prints nothing
		default:
			return "", errControl
		}
	}
	return out.String(), nil
}

// evaluator executes the actions of an address template.
type evaluator struct {
	dot   sockaddr.IfAddrs // the value of ".": all addresses of this host
	funcs map[string]any
}

// pipe evaluates a pipeline. The result of each command is the last argument of the next one.
func (e *evaluator) pipe(p *syntax.PipeNode) (v any, err error) {
	if len(p.Decl) > 0 {
		return nil, errControl
	}

	var piped []any
	for _, cmd := range p.Cmds {
		if fn, ok := cmd.Args[0].(*syntax.IdentifierNode); ok {
			v, err = e.call(fn.Ident, cmd.Args[1:], piped)
		} else if len(cmd.Args) > 1 {
			err = fmt.Errorf("%s is not a function", cmd.Args[0])
		} else {
			v, err = e.value(cmd.Args[0])
		}
		if err != nil {
			return nil, err
		}
		piped = []any{v}
	}
	return v, nil
}

// value returns the value of an argument. Numbers are returned as nodes: call converts them to the
// type of the parameter.
func (e *evaluator) value(node syntax.Node) (any, error) {
	switch node := node.(type) {
	case *syntax.StringNode:
		return node.Text, nil
	case *syntax.NumberNode:
		return node, nil
	case *syntax.BoolNode:
		return node.True, nil
	case *syntax.DotNode:
		return e.dot, nil
	case *syntax.PipeNode:
		return e.pipe(node)
	case *syntax.IdentifierNode:
		return e.call(node.Ident, nil, nil)
	}
	return nil, errControl
}

// call evaluates the arguments in nodes, and calls a function of the template with them. In a
// pipeline, piped has the result of the previous command, which becomes the last argument.
func (e *evaluator) call(name string, nodes []syntax.Node, piped []any) (v any, err error) {
	// Some functions of go-sockaddr panic if an argument is invalid. text/template converts such
	// panics to errors, too.
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("%s: %v", name, r)
		}
	}()

	args := make([]any, 0, len(nodes)+1)
	for _, node := range nodes {
		arg, err := e.value(node)
		if err != nil {
			return nil, err
		}
		args = append(args, arg)
	}
	args = append(args, piped...)

	fn := reflect.ValueOf(e.funcs[name])
	if !fn.IsValid() {
		return nil, fmt.Errorf("%s is not a function of go-sockaddr", name)
	}
	in, err := convertArguments(name, fn.Type(), args)
	if err != nil {
		return nil, err
	}

	// A function returns a value, or a value and an error.
	out := fn.Call(in)
	if len(out) == 2 && !out[1].IsNil() {
		return nil, fmt.Errorf("%s: %w", name, out[1].Interface().(error))
	}
	return out[0].Interface(), nil
}

// convertArguments checks the number of arguments for the named function, and converts each of them
// to the type of its parameter.
func convertArguments(name string, signature reflect.Type, args []any) (in []reflect.Value, err error) {
	wrongCount := len(args) != signature.NumIn()
	if signature.IsVariadic() {
		wrongCount = len(args) < signature.NumIn()-1
	}
	if wrongCount {
		return nil, fmt.Errorf("%s takes %d arguments, not %d", name, signature.NumIn(), len(args))
	}

	// The last parameter of a variadic function is a slice that takes all remaining arguments.
	in = make([]reflect.Value, len(args))
	for i, arg := range args {
		want := signature.In(min(i, signature.NumIn()-1))
		if signature.IsVariadic() && i >= signature.NumIn()-1 {
			want = want.Elem()
		}
		if in[i], err = convert(arg, want); err != nil {
			return nil, fmt.Errorf("%s: argument %d %w", name, i+1, err)
		}
	}
	return in, nil
}

// convert converts an argument to the type of a parameter.
func convert(arg any, want reflect.Type) (reflect.Value, error) {
	if n, ok := arg.(*syntax.NumberNode); ok {
		kind := want.Kind()
		fitsUint := n.IsUint && uint64(uint(n.Uint64)) == n.Uint64
		fitsInt := n.IsInt && int64(int(n.Int64)) == n.Int64
		switch {
		case kind == reflect.Uint && fitsUint:
			return reflect.ValueOf(uint(n.Uint64)), nil
		case (kind == reflect.Int || kind == reflect.Interface) && fitsInt:
			return reflect.ValueOf(int(n.Int64)), nil
		}
		return reflect.Value{}, fmt.Errorf("cannot be the number %s", n.Text)
	}

	v := reflect.ValueOf(arg)
	if !v.IsValid() || !v.Type().AssignableTo(want) {
		return reflect.Value{}, fmt.Errorf("must be %s", kindName(want))
	}
	return v, nil
}

func kindName(t reflect.Type) string {
	switch t.Kind() {
	case reflect.String:
		return "a string"
	case reflect.Int, reflect.Uint:
		return "a number"
	case reflect.Slice:
		return "a list of addresses"
	default:
		return "an address"
	}
}

// IsTemplate reports whether an address is a template.
func IsTemplate(text string) bool { return strings.Contains(text, "{{") }
