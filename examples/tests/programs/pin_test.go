//go:build unix

package programs_test

import (
	"strings"
	"testing"
)

// pinnedRepository returns a workspace with the real scripts and tiny modules, whose pins are current.
func pinnedRepository(t *testing.T) repository {
	r := repository{t, t.TempDir()}
	r.run(`git init -q
		mkdir .ci && cp "$SOURCE"/.ci/pin "$SOURCE"/.ci/alone .ci
		path=github.com/gossip/gossip
		source() { # source FILE PACKAGE IMPORT...
			file=$1 && mkdir -p "${file%/*}" && echo "package $2" >$file && shift 2
			for imported; do printf 'import (\n\t_ "%s"\n)\n' $path/$imported >>$file; done
		}
		source dnsserver/zone/zone.go zone
		source dnsserver/internal/bench/bench.go bench
		source agent/client/client.go client agent/internal/frame
		source agent/client/client_windows.go client agent/x/errno
		source agent/client/client_test.go client agent/internal/cli
		source agent/client/nested/nested.go nested
		source agent/internal/frame/frame.go frame agent/api
		source agent/api/api.go api
		source agent/x/errno/errno.go errno
		source agent/agenttest/agenttest.go agenttest agent/internal/node
		source agent/internal/node/node.go node dnsserver/zone
		source agent/internal/cli/cli.go cli
		source lbsync/main.go main agent/client
		source lbsync/main_test.go main agent/agenttest
		echo 'func main() {}' >>lbsync/main.go
		printf 'import _ "embed"\n//go:embed texts/VERSION\nvar Version string\n' >>agent/api/api.go
		mkdir agent/api/texts && echo 1 >agent/api/texts/VERSION
		for module in agent dnsserver lbsync; do printf 'module %s\ngo 1.27.0\n' $path/$module >$module/go.mod; done

		# These pins name no commit, as after a rebase.
		lost=v0.0.0-20000101000000-000000000000
		echo "require $path/dnsserver $lost" >>agent/go.mod
		echo "require $path/agent $lost" >>lbsync/go.mod
		printf 'go 1.27.0\nuse (\n\t./agent\n\t./dnsserver\n\t./lbsync\n)\n' >go.work
		for library in agent dnsserver; do echo "replace $path/$library $lost => ./$library" >>go.work; done
		touch agent/go.sum lbsync/go.sum
		git add . && git commit -qm first`)
	r.run(ownModuleCache + ".ci/pin && .ci/pin -check")
	return r
}

// ownModuleCache starts a script, and keeps the tiny modules out of the user's module cache.
const ownModuleCache = `export GOMODCACHE="$PWD/.git/modcache" GOFLAGS="-modcacherw $GOFLAGS" GOPROXY=off; `

func TestChangesThatNeedAPin(t *testing.T) {
	t.Parallel()
	r := pinnedRepository(t)
	for _, c := range []struct{ name, script, stale string }{
		{"imported package", "echo >>agent/client/client.go", "agent"},
		{"new file in it", "echo 'package client' >agent/client/new.go", "agent"},
		{"deleted file in it", "rm agent/client/client_windows.go", "agent"},
		{"import of an import's import", "echo >>agent/api/api.go", "agent"},
		{"import on another system", "echo >>agent/x/errno/errno.go", "agent"},
		{"embedded file", "echo 2 >agent/api/texts/VERSION", "agent"},
		{"go.mod", "echo >>agent/go.mod", "agent"},
		{"import of another module's test", "echo >>agent/agenttest/agenttest.go", "agent"},
		{"import of a library", "echo >>dnsserver/zone/zone.go", "dnsserver"},
		{"new import of an earlier change", `echo >>agent/internal/cli/cli.go && git commit -qam cli && .ci/pin -check
			echo 'import "github.com/gossip/gossip/agent/internal/cli"' >>lbsync/main.go`, "agent"},

		{"package that only its module imports", "echo >>agent/internal/cli/cli.go", ""},
		{"package that nothing imports", "echo >>dnsserver/internal/bench/bench.go", ""},
		{"package below an imported one", "echo >>agent/client/nested/nested.go", ""},
		{"package behind the import of a test", "echo >>agent/internal/node/node.go", ""},
		{"test", "echo >>agent/client/client_test.go", ""},
		{"page", "echo >agent/client/README.md", ""},
		{"program", "echo >>lbsync/main.go", ""},
	} {
		pinned := r.run("git rev-parse HEAD")
		r.run(c.script + "\ngit add . && git commit -qm change")
		out, err := r.sh(".ci/pin -check")
		switch {
		case c.stale == "" && err != nil:
			t.Errorf("%s: needs no pin, but got %v:\n%s", c.name, err, out)
		case c.stale != "" && (err == nil || !strings.Contains(out, c.stale+" has changed")):
			t.Errorf("%s: the pin of %s must be stale, but got %v:\n%s", c.name, c.stale, err, out)
		}
		r.run("git reset -q --hard " + pinned)
	}
}

func TestPinMovesOnlyWhenNeeded(t *testing.T) {
	t.Parallel()
	r := pinnedRepository(t)
	commits := func(script string) string {
		t.Helper()
		before := strings.TrimSpace(r.run("git rev-parse HEAD"))
		r.run(ownModuleCache + script)
		return r.run("git log --format=%s " + before + "..")
	}
	const install = `GOBIN="$PWD/.git/bin" .ci/alone go install github.com/gossip/gossip/lbsync@main`

	r.run("echo >>agent/internal/node/node.go && git commit -qam unused")
	if got := commits(".ci/pin && " + install); got != "" {
		t.Errorf("a change that no program of another module imports has made commits:\n%s", got)
	}
	if got := commits(".ci/pin -force && .ci/pin -check"); !strings.HasPrefix(got, "Pin the modules") {
		t.Errorf("-force must move the pins, but made these commits:\n%s", got)
	}

	// The program compiles only with the new pin.
	r.run(`echo 'const New = 1' >>agent/client/client.go
		printf 'package main\nimport "%s"\nvar _ = client.New\n' github.com/gossip/gossip/agent/client >lbsync/new.go
		git add . && git commit -qm used`)
	if got := commits(".ci/pin && " + install); got != "Pin the modules to their current code\n" {
		t.Errorf("want one commit with the pin, got:\n%s", got)
	}
}
