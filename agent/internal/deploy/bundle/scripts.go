package bundle

import (
	"bytes"
	"slices"

	"github.com/gossip/gossip/agent/internal/system/phrase"
)

// ScriptWarnings returns warnings about scripts that a host cannot start directly. system is the
// runtime.GOOS on which the files were read.
//
// A checkout on Windows has no executable bits, and git may end its lines with CRLF. The files are
// not corrected, because their ID would change, and Terraform would then deploy them again.
func ScriptWarnings(files []File, system string) (warnings []string) {
	var notExecutable, withCRLF, withMark []string
	for _, f := range files {
		firstLine, _, _ := bytes.Cut(f.Data, []byte("\n"))
		firstLine, hasMark := bytes.CutPrefix(firstLine, []byte("\uFEFF"))
		if !namesInterpreter(firstLine) {
			continue
		}
		if hasMark {
			withMark = append(withMark, f.Name)
		}
		if !f.Executable {
			notExecutable = append(notExecutable, f.Name)
		}
		if bytes.HasSuffix(firstLine, []byte("\r")) {
			withCRLF = append(withCRLF, f.Name)
		}
	}
	slices.Sort(notExecutable)
	slices.Sort(withCRLF)
	slices.Sort(withMark)

	if len(notExecutable) > 0 {
		remedy := "if a host starts them directly, run 'chmod +x' on them"
		if system == "windows" {
			remedy = "Windows has no executable bit, so start them with their interpreter, as in 'sh FILE', " +
				"or deploy from Linux or macOS"
		}
		warnings = append(warnings, "these scripts are not executable: "+phrase.Some(notExecutable)+"; "+remedy)
	}
	if len(withCRLF) > 0 {
		warnings = append(warnings, "these scripts have Windows line endings (CRLF), which can break them on Linux: "+
			phrase.Some(withCRLF)+"; save them with LF, and add '* text=auto eol=lf' to .gitattributes")
	}
	if len(withMark) > 0 {
		warnings = append(warnings, "these scripts begin with a byte order mark, which hides their interpreter: "+
			phrase.Some(withMark)+"; save them as UTF-8 without that mark")
	}
	return warnings
}

// namesInterpreter reports whether a line is like "#!/bin/sh". Some configuration files also begin
// with "#!", but without a path.
func namesInterpreter(line []byte) bool {
	rest, found := bytes.CutPrefix(line, []byte("#!"))
	return found && bytes.HasPrefix(bytes.TrimSpace(rest), []byte("/"))
}
