package compat

import (
	"slices"
	"strings"
	"sync"
	"testing"
)

// TestCommands takes the names from the help texts of the last release, and tries each with the
// parser of the program. So the help of the tree may omit a name.
func TestCommands(t *testing.T) {
	known := map[string][]string{} // flags by command, such as "gossip kv put"
	guard(t, "commands", func(t *testing.T, b *build) surface {
		dir := tempDir(t)
		output := func(line string) string { return b.output(t, dir, line) }
		if b != tree {
			for name, help := range b.help(t) {
				known[name] = append(known[name], matches(`(?m)^  (-[a-z][\w-]*)`, help)...)
			}
		}
		s := surface{}
		for name, flags := range known {
			if strings.HasPrefix(name, lbsync) {
				_, word, _ := strings.Cut(name, " ")
				if output(name+" -config=none") == strings.ReplaceAll(output(lbsync+" zz0 -config=none"), "zz0", word) {
					continue
				}
			} else if !strings.Contains(output(name+" -h"), "Usage: "+name) {
				continue
			}
			s[name] = present
			for _, flag := range slices.Compact(slices.Sorted(slices.Values(flags))) {
				// The unknown flags keep the command from running. A flag with a value takes the first.
				switch out := output(name + " " + flag + " -zz1 -zz2"); {
				case strings.Contains(out, "not defined: -zz1"):
					s[name+" "+flag] = "switch"
				case strings.Contains(out, "not defined: -zz2"), strings.Contains(out, `"-zz1"`):
					s[name+" "+flag] = "flag with a value"
				}
			}
		}
		for _, name := range []string{"gossip agent -bind", "gossip dns export -node", "gossip-lbsync once -no-reload"} {
			if b != tree && s[name] == "" {
				t.Errorf("did not find %q; repair the extractor", name)
			}
		}
		return s
	})
}

// output runs a command line, and returns all that it prints.
func (b *build) output(t *testing.T, dir, line string) string {
	words := strings.Fields(line)
	r := b.run(t, dir, words[0], words[1:]...)
	return r.stdout + r.stderr
}

var (
	readingHelp sync.Mutex
	helpOf      = map[*build]map[string]string{}
)

// help returns the help texts of both programs by command, such as "gossip kv put".
func (b *build) help(t *testing.T) map[string]string {
	readingHelp.Lock()
	defer readingHelp.Unlock()
	if helpOf[b] != nil {
		return helpOf[b]
	}
	texts := map[string]string{gossip: b.output(t, b.bin, "gossip -h")}
	queue := matches(`(?m)^    ([a-z-]+)  `, texts[gossip])
	lbHelp := b.output(t, b.bin, "gossip-lbsync -h")
	lbCommands := matches(`(?m)^  ([a-z]+)`, lbHelp)
	if len(queue) == 0 || len(lbCommands) == 0 {
		t.Fatal("found no commands in the help")
	}
	for ; len(queue) > 0; queue = queue[1:] {
		name := gossip + " " + queue[0]
		texts[name] = b.output(t, b.bin, name+" -h")
		queue = append(queue, matches(`(?m)^  (`+queue[0]+` [a-z-]+)  `, texts[name])...)
	}
	for _, word := range lbCommands {
		texts[lbsync+" "+word] = lbHelp + "\n" + b.output(t, b.bin, lbsync+" help "+word)
	}
	helpOf[b] = texts
	return texts
}
