package render

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"hash/fnv"
	"maps"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"text/template"

	"github.com/gossip/gossip/agent/x/textfile"
	"github.com/gossip/gossip/lbsync/internal/adapter"
	"github.com/gossip/gossip/lbsync/internal/pool"
)

// maxInclude is the maximum size of a file for the function file, in bytes.
const maxInclude = 1 << 20

// Funcs returns the functions for templates, in addition to those of text/template, regexMatch
// and entryFuncs. The last argument is the one for pipes. The function file reads from dir.
// To add functions, add them to one of the maps below, or add a map for their topic.
func Funcs(dir string) template.FuncMap {
	all := template.FuncMap{"file": func(name string) (string, error) { return include(dir, name) }}
	for _, group := range []template.FuncMap{servers, words, numbers, quoting} {
		maps.Copy(all, group)
	}
	return all
}

// servers has functions that select and sort servers.
var servers = template.FuncMap{
	// service SERVICES NAME: the service, or an error if the target does not use it.
	"service": func(all adapter.Services, name string) (pool.Service, error) {
		s, ok := all[name]
		if !ok {
			return s, fmt.Errorf("the target does not use service %q", name)
		}
		return s, nil
	},
	// ready SERVICE: the servers that may get new connections, including backups.
	"ready": pool.Service.Ready,
	// serving SERVICE: the same, but backups only if there are no better servers.
	"serving": pool.Service.Serving,
	// tag SERVER KEY DEFAULT: the value in the meta of the instance or a tag of the member. Unsafe values
	// were removed.
	"tag": tag,
	// sortBy KEY SERVERS: sorted by name, addr, weight or a tag, then by name.
	"sortBy": func(key string, list []pool.Server) []pool.Server {
		out := slices.Clone(list)
		slices.SortStableFunc(out, func(a, b pool.Server) int {
			if key == "weight" {
				return cmp.Compare(a.Weight, b.Weight)
			}
			return cmp.Compare(field(a, key), field(b, key))
		})
		return out
	},
	// where KEY VALUE SERVERS: the servers with this name, addr, state, family or tag; whereNot:
	// all others.
	"where": func(key, value string, list []pool.Server) []pool.Server {
		return slices.DeleteFunc(slices.Clone(list), func(s pool.Server) bool { return field(s, key) != value })
	},
	"whereNot": func(key, value string, list []pool.Server) []pool.Server {
		return slices.DeleteFunc(slices.Clone(list), func(s pool.Server) bool { return field(s, key) == value })
	},
	// withTag TAG SERVERS: the servers whose instance has the tag.
	"withTag": func(tag string, list []pool.Server) []pool.Server {
		return slices.DeleteFunc(slices.Clone(list), func(s pool.Server) bool {
			return !slices.Contains(s.ServiceTags, tag)
		})
	},
	// groupBy KEY SERVERS: groups by name, addr, state, family or tag, sorted by it, each with .Key and .Servers.
	"groupBy": groupBy,
	"first": func(list []pool.Server) (pool.Server, error) {
		if len(list) == 0 {
			return pool.Server{}, errors.New("first: there is none")
		}
		return list[0], nil
	},
	"last": func(list []pool.Server) (pool.Server, error) {
		if len(list) == 0 {
			return pool.Server{}, errors.New("last: there is none")
		}
		return list[len(list)-1], nil
	},
	// limit N SERVERS: the first N servers.
	"limit": func(n int, list []pool.Server) []pool.Server { return list[:max(0, min(n, len(list)))] },
	// seededShuffle SEED SERVERS: in an order that depends only on the seed.
	"seededShuffle": func(seed string, list []pool.Server) []pool.Server {
		h := fnv.New64a()
		_, _ = h.Write([]byte(seed))
		rnd := rand.New(rand.NewPCG(h.Sum64(), 0))
		out := slices.Clone(list)
		rnd.Shuffle(len(out), func(i, j int) { out[i], out[j] = out[j], out[i] })
		return out
	},
}

// Group is the servers with the same value of a key.
type Group struct {
	Key     string
	Servers []pool.Server
}

func tag(s pool.Server, key, fallback string) string {
	if v, ok := s.Meta[key]; ok {
		return v
	}
	if v, ok := s.Tags[key]; ok {
		return v
	}
	return fallback
}

// field returns the name, address, state or family of a server, or else the meta or tag of that
// name.
func field(s pool.Server, key string) string {
	switch key {
	case "name":
		return s.Name
	case "addr":
		return s.Addr.String()
	case "state":
		return string(s.State)
	case "family":
		return s.Family()
	default:
		return tag(s, key, "")
	}
}

func groupBy(key string, list []pool.Server) []Group {
	var out []Group
	for _, s := range list {
		value := field(s, key)
		i, ok := slices.BinarySearchFunc(out, value, func(g Group, v string) int { return cmp.Compare(g.Key, v) })
		if !ok {
			out = slices.Insert(out, i, Group{Key: value})
		}
		out[i].Servers = append(out[i].Servers, s)
	}
	return out
}

// words has functions for text.
var words = template.FuncMap{
	"default":  func(fallback, value string) string { return cmp.Or(value, fallback) },
	"coalesce": cmp.Or[string],
	// required WHY VALUE: the value, or an error if it is empty.
	"required": func(why, value string) (string, error) {
		if value == "" {
			return "", errors.New(why)
		}
		return value, nil
	},
	"fail": func(why string) (string, error) { return "", errors.New(why) },
	"join": func(sep string, words []string) (string, error) {
		if len(words) > 1 && len(sep) > MaxSize/(len(words)-1) {
			return "", errTooLarge
		}
		return bound(strings.Join(words, sep))
	},
	"split": func(sep, text string) ([]string, error) {
		if strings.Count(text, sep) >= maxParts {
			return nil, fmt.Errorf("the result has more than %d parts", maxParts)
		}
		return strings.Split(text, sep), nil
	},
	"lower": strings.ToLower,
	"upper": strings.ToUpper,
	"replace": func(old, with, text string) (string, error) {
		if len(text)+strings.Count(text, old)*(len(with)-len(old)) > MaxSize {
			return "", errTooLarge
		}
		return strings.ReplaceAll(text, old, with), nil
	},
	// As in text/template, but limited: a template that doubles a text for each server would fill
	// the memory.
	"print":    func(args ...any) (string, error) { return bound(fmt.Sprint(args...)) },
	"printf":   printf,
	"println":  func(args ...any) (string, error) { return bound(fmt.Sprintln(args...)) },
	"html":     func(args ...any) (string, error) { return bound(template.HTMLEscaper(args...)) },
	"js":       func(args ...any) (string, error) { return bound(template.JSEscaper(args...)) },
	"urlquery": func(args ...any) (string, error) { return bound(template.URLQueryEscaper(args...)) },
	"trim":     strings.TrimSpace,
	// indent N TEXT: with N spaces before each line that is not empty.
	"indent": func(n int, text string) (string, error) {
		var b strings.Builder
		for line := range strings.Lines(text) {
			if strings.TrimSpace(line) != "" {
				b.WriteString(strings.Repeat(" ", max(0, min(n, 100))))
			}
			b.WriteString(line)
			if b.Len() > MaxSize {
				break
			}
		}
		return bound(b.String())
	},
	// hashID TEXT: a number from 1 to 2^31-1 that depends only on the text, as the IDs of servers
	// do.
	"hashID": func(text string) uint32 {
		one := []pool.Server{{Name: text}}
		pool.AssignIDs(one)
		return one[0].ID
	},
	"hostport": func(host string, port any) (string, error) { return bound(net.JoinHostPort(host, fmt.Sprint(port))) },
	// env NAME: an environment variable with the prefix LBSYNC_; others may contain secrets.
	"env": func(name string) (string, error) {
		if !strings.HasPrefix(name, "LBSYNC_") {
			return "", fmt.Errorf("env: %s does not begin with LBSYNC_", name)
		}
		return os.Getenv(name), nil
	},
}

// numbers has functions for whole numbers of any type.
var numbers = template.FuncMap{
	"add": binary(func(a, b int64) (int64, error) { return a + b, nil }),
	"sub": binary(func(a, b int64) (int64, error) { return a - b, nil }),
	"mul": binary(func(a, b int64) (int64, error) { return a * b, nil }),
	"div": binary(func(a, b int64) (int64, error) {
		if b == 0 {
			return 0, errors.New("div: by zero")
		}
		return a / b, nil
	}),
	"min": binary(func(a, b int64) (int64, error) { return min(a, b), nil }),
	"max": binary(func(a, b int64) (int64, error) { return max(a, b), nil }),
	// scale FROM TO N: N converted from the range 0 to FROM to the range 0 to TO, at least 1 unless
	// N is 0.
	"scale": func(from, to, n any) (int64, error) {
		oldMax, fromErr := whole(from)
		if fromErr == nil && oldMax <= 0 {
			fromErr = errors.New("scale: FROM must be above 0")
		}
		newMax, toErr := whole(to)
		value, valueErr := whole(n)
		if err := errors.Join(fromErr, toErr, valueErr); err != nil {
			return 0, err
		}

		if value <= 0 {
			return 0, nil
		}
		rounded := (value*newMax + oldMax/2) / oldMax
		return max(1, rounded), nil
	},
}

// binary turns an operation on two integers into a function that accepts whole numbers of any type.
func binary(f func(a, b int64) (int64, error)) func(a, b any) (int64, error) {
	return func(a, b any) (int64, error) {
		x, err := whole(a)
		y, err2 := whole(b)
		if err := errors.Join(err, err2); err != nil {
			return 0, err
		}
		return f(x, y)
	}
}

func whole(v any) (int64, error) {
	n, err := strconv.ParseInt(fmt.Sprint(v), 10, 64)
	if err != nil {
		return 0, fmt.Errorf("%v is not a whole number", v)
	}
	return n, nil
}

// quoting has functions that quote text for the syntax of a file.
var quoting = template.FuncMap{
	"toJSON":    toJSON,
	"toYAML":    toJSON, // JSON is also valid YAML
	"yamlQuote": func(text string) (string, error) { return toJSON(text) },
	"quote":     func(text string) (string, error) { return bound(strconv.Quote(text)) },
	// haTok TEXT: a word for HAProxy without quotes; an error if it needs them.
	"haTok": func(text string) (string, error) {
		needsQuotes := func(r rune) bool { return r <= ' ' || r == 0x7f || strings.ContainsRune(`"'\#$;{}`, r) }
		if text == "" || strings.ContainsFunc(text, needsQuotes) {
			return "", fmt.Errorf("haTok: %q is not a plain word", text)
		}
		return text, nil
	},
	// haQuote TEXT: a word for HAProxy in single quotes.
	"haQuote": func(text string) (string, error) {
		if hasControl(text) {
			return "", fmt.Errorf("haQuote: %q has a control character", text)
		}
		return bound("'" + strings.ReplaceAll(text, "'", `'\''`) + "'")
	},
	// ngxQuote TEXT: a word for nginx in quotes. A dollar sign would begin a variable.
	"ngxQuote": func(text string) (string, error) {
		if hasControl(text) || strings.Contains(text, "$") {
			return "", fmt.Errorf("ngxQuote: %q has a control character or a dollar sign", text)
		}
		return bound(`"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(text) + `"`)
	},
}

func toJSON(v any) (string, error) {
	out, err := json.Marshal(v)
	if err != nil {
		return "", err
	}
	return bound(string(out))
}

func hasControl(text string) bool {
	return strings.ContainsFunc(text, func(r rune) bool { return r < ' ' || r == 0x7f })
}

// include returns a file in dir.
func include(dir, name string) (string, error) {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return "", fmt.Errorf("file: %w", err)
	}
	defer func() { _ = root.Close() }()
	f, err := root.Open(filepath.FromSlash(name))
	if err != nil {
		return "", fmt.Errorf("file: %w", err)
	}
	defer func() { _ = f.Close() }()
	text, err := textfile.Read(f, maxInclude)
	if err != nil {
		return "", fmt.Errorf("file: %s: %w", name, err)
	}
	return string(text), nil
}
