package bundle

import (
	"slices"
	"strings"
	"testing"
)

func TestScriptWarnings(t *testing.T) {
	for _, tc := range []struct {
		name, system, text string
		executable         bool
		want               []string // a part of each warning
	}{
		{"an executable script", "linux", "#!/bin/sh\n", true, nil},
		{"a forgotten chmod", "linux", "#! /bin/sh", false, []string{"chmod +x"}},
		{"chmod is no remedy on Windows", "windows", "#!/bin/sh\n", false, []string{"bin/start; Windows has no executable bit"}},
		{"a default checkout on Windows", "windows", "#!/bin/sh\r\n", false, []string{"'sh FILE'", "eol=lf"}},
		{"the same checkout in WSL", "linux", "#!/bin/sh\r\n", true, []string{"bin/start; save them with LF"}},
		{"CRLF in the data of a script", "linux", "#!/bin/sh\necho 'a\r\n'", true, nil},
		{"a configuration file", "windows", "#!ipxe\r\n#!/bin/sh\r\n", false, nil},
		{"a byte order mark", "linux", "\uFEFF#!/bin/sh\r\n", true, []string{"CRLF", "byte order mark"}},
		{"a mark in another file", "linux", "\uFEFFname = 1\n", false, nil},
		{"an empty file", "windows", "", false, nil},
	} {
		got := ScriptWarnings([]File{{Name: "bin/start", Executable: tc.executable, Data: []byte(tc.text)}}, tc.system)
		if !slices.EqualFunc(got, tc.want, strings.Contains) {
			t.Errorf("%s: got %q, want %q", tc.name, got, tc.want)
		}
	}
}
