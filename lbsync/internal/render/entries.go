package render

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"text/template"
	"text/template/parse"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/x/suggest"
	"github.com/gossip/gossip/lbsync/internal/adapter"
)

// entryFuncs returns the functions that read entries of the key-value store. They use the data of
// the current execution.
func (t *Template) entryFuncs() template.FuncMap {
	get := func(key string) (string, bool) {
		i, ok := slices.BinarySearchFunc(t.entries, key, compareKey)
		if !ok {
			return "", false
		}
		return string(t.entries[i].Value), true
	}

	return template.FuncMap{
		// entry KEY: the value, or an error if the key does not exist.
		"entry": func(key string) (string, error) {
			value, ok := get(key)
			if !ok {
				return "", fmt.Errorf("the key %q does not exist; create it with %s, or use entryOr",
					key, suggest.Command("gossip kv put"))
			}
			return value, nil
		},
		// entryOr KEY DEFAULT: the value, or the default if the key does not exist.
		"entryOr": func(key, fallback string) string {
			if value, ok := get(key); ok {
				return value
			}
			return fallback
		},
		// entries PREFIX: all entries whose keys begin with the prefix, sorted by key.
		"entries": func(prefix string) (out []Entry) {
			from, _ := slices.BinarySearchFunc(t.entries, prefix, compareKey)
			for _, e := range t.entries[from:] {
				name, ok := strings.CutPrefix(e.Key, prefix)
				if !ok {
					break
				}
				out = append(out, Entry{e.Key, name, string(e.Value)})
			}
			return out
		},
	}
}

func compareKey(e api.Entry, key string) int { return strings.Compare(e.Key, key) }

// Entry is an entry of the key-value store. Name is the key without the prefix.
type Entry struct{ Key, Name, Value string }

// Prefixes returns the beginnings of the keys to follow. Of "app/timeout", this is the directory
// "app/": one connection to the agent is then enough for several keys, and changes that were written
// together arrive together.
func (t *Template) Prefixes() (prefixes []string) {
	for _, r := range t.reads {
		directory := r.Key[:strings.LastIndexByte(r.Key, '/')+1]
		prefixes = append(prefixes, cmp.Or(directory, r.Key))
	}
	slices.Sort(prefixes)
	return slices.Compact(prefixes)
}

// Reads returns what the template reads.
func (t *Template) Reads() []adapter.Read { return t.reads }

// findReads finds the calls of entryFuncs in the template, so that gossip-lbsync follows only the
// entries that it needs. It returns an error if a key has no constant beginning.
func findReads(t *template.Template) ([]adapter.Read, error) {
	var found []adapter.Read
	for _, tmpl := range t.Templates() {
		if tmpl.Tree == nil {
			continue
		}

		var unknown *parse.CommandNode
		eachPipe(reflect.ValueOf(tmpl.Root), func(pipe *parse.PipeNode) {
			for i, c := range pipe.Cmds {
				name := function(c)
				if name != "entry" && name != "entryOr" && name != "entries" {
					continue
				}

				read, ok := readOfCall(pipe, i)
				if !ok {
					unknown = c
				}
				if !slices.Contains(found, read) {
					found = append(found, read)
				}
			}
		})

		if unknown != nil {
			at, _ := tmpl.ErrorContext(unknown)
			return nil, fmt.Errorf("template: %s: %s: the key must begin with a text in quotes, "+
				"such as (print \"app/\" .Node.Name)", at, unknown)
		}
	}
	return found, nil
}

// readOfCall returns which keys command i of the pipe reads. That command calls one of entryFuncs.
// It returns false if the key has no constant beginning.
func readOfCall(pipe *parse.PipeNode, i int) (adapter.Read, bool) {
	// The key is the first argument, or else the result of the previous command of the pipe.
	call := pipe.Cmds[i]
	key := &parse.CommandNode{Args: call.Args[1:]}
	if len(key.Args) == 0 && i > 0 {
		key = pipe.Cmds[i-1]
	}
	text, ok := constantPrefix(key)

	// A computed key can be any key with that beginning.
	constant := ok && key.Args[0].Type() == parse.NodeString
	return adapter.Read{Key: text, Prefix: !constant || function(call) == "entries"}, ok
}

// function returns the function that a command calls; empty if there is none.
func function(c *parse.CommandNode) string {
	if id, ok := c.Args[0].(*parse.IdentifierNode); ok {
		return id.Ident
	}
	return ""
}

// constantPrefix returns the constant beginning of the text that a command returns, and false if it
// finds none. It understands a text in quotes, parentheses, print and printf.
func constantPrefix(c *parse.CommandNode) (string, bool) {
	if len(c.Args) == 0 {
		return "", false
	}
	switch first := c.Args[0].(type) {
	case *parse.StringNode:
		return first.Text, true
	case *parse.PipeNode:
		return constantPrefix(first.Cmds[len(first.Cmds)-1])
	}

	name := function(c)
	if (name == "print" || name == "printf") && len(c.Args) > 1 {
		text, ok := constantPrefix(&parse.CommandNode{Args: c.Args[1:]})
		if name == "printf" {
			text, _, _ = strings.Cut(text, "%")
		}
		return text, ok && text != ""
	}
	return "", false
}

// eachPipe calls f for each pipe in a node of a template, at any depth. It walks the exported
// fields by reflection, so it needs no case for each type of node.
func eachPipe(node reflect.Value, f func(*parse.PipeNode)) {
	switch node.Kind() {
	case reflect.Pointer, reflect.Interface:
		if node.IsNil() {
			return
		}
		if pipe, ok := node.Interface().(*parse.PipeNode); ok {
			f(pipe)
		}
		eachPipe(node.Elem(), f)
	case reflect.Struct:
		for i := range node.NumField() {
			if node.Type().Field(i).IsExported() {
				eachPipe(node.Field(i), f)
			}
		}
	case reflect.Slice:
		for i := range node.Len() {
			eachPipe(node.Index(i), f)
		}
	}
}
