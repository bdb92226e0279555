package config

import (
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

// typeName returns the type of a setting as in docs/reference/agent/settings.md.
func (s *setting) typeName() string {
	var name, zero string
	switch s.field(new(Config)).(type) {
	case *string:
		name, zero = "string", "string or empty"
	case *int:
		name, zero = "number", "number or 0"
	case *time.Duration:
		name, zero = "duration", "duration or 0s"
	case *bool, *inverse:
		return "switch"
	case *[]string:
		return "list"
	default:
		return "table"
	}
	if s.allowZero {
		return zero
	}
	return name
}

func page(t *testing.T) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("..", "..", "..", "docs", "reference/agent/settings.md"))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// TestDocumentation compares the tables of docs/reference/agent/settings.md with the table of settings: each
// setting has one row with its key, flag, type and default, and there are no other rows.
func TestDocumentation(t *testing.T) {
	t.Parallel()
	text := page(t)
	rows := map[string]string{} // "key | flag" to "type | default"
	for _, m := range regexp.MustCompile(`(?m)^\| (.+?) \| (.+?) \| (.+?) \| (.+?) \| (.+) \|$`).FindAllStringSubmatch(text, -1) {
		if name := m[1] + " | " + m[2]; name != "key | flag" && name != "--- | ---" {
			if rows[name] != "" {
				t.Errorf("%s has two rows", name)
			}
			rows[name] = m[3] + " | " + m[4]
		}
	}
	quote := func(prefix, name string) string {
		if name == "" {
			return "–"
		}
		return "`" + prefix + name + "`"
	}
	for i := range settings {
		s := &settings[i]
		name := quote("", s.key) + " | " + quote("-", s.flag)
		if want := s.typeName() + " | " + quote("", s.defaultText()); rows[name] != want {
			t.Errorf("docs/reference/agent/settings.md: the row of %s says %q, want %q", name, rows[name], want)
		}
		delete(rows, name)
	}
	for name := range rows {
		t.Errorf("there is no setting %s", name)
	}
	for i := range settings {
		if name := settings[i].typeName(); strings.Count(text, "\n| "+name+" |") != 1 {
			t.Errorf("the page does not explain the type %q", name)
		}
	}
}

// TestDocumentedFiles: the JSON and the HCL example of the page result in the same configuration.
func TestDocumentedFiles(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	var configs []Config
	for _, language := range []string{"json", "hcl"} {
		m := regexp.MustCompile("(?ms)^```" + language + "\n(.*?)^```").FindStringSubmatch(page(t))
		if m == nil {
			t.Fatalf("the page has no file in %s", language)
		}
		file := filepath.Join(dir, "c."+language)
		if err := os.WriteFile(file, []byte(m[1]), 0o600); err != nil {
			t.Fatal(err)
		}
		c := Default()
		if err := Load(&c, file); err != nil {
			t.Fatal(err)
		}
		configs = append(configs, c)
	}
	if !reflect.DeepEqual(configs[0], configs[1]) || len(configs[0].EventHandlers) == 0 {
		t.Errorf("the files differ:\n%+v\n%+v", configs[0], configs[1])
	}
}

// TestDocumentedReload: the page lists the settings that Reload applies.
func TestDocumentedReload(t *testing.T) {
	t.Parallel()
	var names []string
	for _, s := range settings {
		if s.reload {
			names = append(names, "`"+s.key+"`")
		}
	}
	slices.Sort(names)
	last := len(names) - 1
	want := "applies " + strings.Join(names[:last], ", ") + " and " + names[last] + "."
	if !strings.Contains(strings.Join(strings.Fields(page(t)), " "), want) {
		t.Errorf("the page does not say that the agent %s", want)
	}
}
