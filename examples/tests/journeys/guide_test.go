package journeys

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const (
	threeHosts, fromConsul        = "guide/three-hosts", "guide/from-consul"
	recipes, production, problems = "guide/recipes", "guide/production", "guide/problems"
	howItWorks, removeGossip      = "guide/how-it-works", "guide/remove-gossip"
	callAService, routesPage      = "guide/call-a-service", "guide/routes"
	labelsPage                    = "guide/containers"

	tutorial, application         = "guide/deploy/tutorial", "guide/deploy/application"
	daily, assets, withoutDocker  = "guide/deploy/daily", "guide/deploy/assets", "guide/deploy/without-docker"
	deployRecipes, deployProblems = "guide/deploy/recipes", "guide/deploy/problems"

	repositoryPage = "reference/repository"
)

// guidePages are both guides, and the pages of the reference that have procedures.
var guidePages = []string{
	"guide/README", threeHosts, routesPage, labelsPage, callAService, howItWorks, fromConsul,
	production, recipes, problems, removeGossip,
	tutorial, application, withoutDocker, assets, daily, deployRecipes, deployProblems,
	"SECURITY", "upgrade", "reference/install", repositoryPage,
	"reference/agent/tokens", "reference/agent/remote-access", "reference/agent/encryption",

	"reference/agent/hosts", "reference/agent/change-hosts", "reference/agent/seeds",
	"reference/agent/store-conflicts", "reference/agent/systemd", "reference/agent/status",
	"reference/failures", "reference/agent/events", "reference/agent/backup",
	"reference/agent/monitoring", "reference/agent/web-ui", "reference/agent/from-serf",
	"reference/agent/troubleshooting", "reference/agent/entries", containersPage,

	"reference/deploy/compose", "reference/deploy/deploy", "reference/deploy/files",
	"reference/deploy/migrations", "reference/deploy/rollback", "reference/deploy/rollouts",
}

// example is a code block with commands, one command behind a prompt, or a command in a sentence.
type example struct {
	page, script string
	output       string // of a command behind a prompt
	inline       bool
	executedBy   string // the name of a test outside this package
}

var (
	codeBlock   = regexp.MustCompile("(?ms)^(?: *<!-- (?:Executed by (\\w+)\\.|(Not executed by tests): \\w[^\n]*) -->\n)?( *)```(\\w*)\n(.*?)^ *```")
	command     = regexp.MustCompile(`^(sudo|gossip|gossip-lbsync|systemctl|journalctl|curl|docker|man)\s`)
	codeSpan    = regexp.MustCompile("`([^`]+)`")
	placeholder = regexp.MustCompile(`\b(NAME|NODE|KEY|ID|FILE|ADDRESS|INVITATION|RELEASE$)\b|(gossip1-|SERVICE)\\\.\\\.\\\.`) // in a quoted pattern
)

// parsePage returns the commands of a page, except those that are marked as not executed. In the
// guide, each block counts, and no mark does.
func parsePage(page, text string) (list []example) {
	for _, m := range codeBlock.FindAllStringSubmatch(text, -1) {
		test, notExecuted, language, code := m[1], m[2] != "", m[4], strings.ReplaceAll("\n"+m[5], "\n"+m[3], "\n")
		switch script := strings.TrimSpace(code); {
		case strings.HasPrefix(page, "guide/") && language != "console":
			list = append(list, example{page: page, script: script})
		case notExecuted && !strings.HasPrefix(page, "guide/"):
		case slices.Contains([]string{"sh", "bash", "shell", "bat", "powershell"}, language) || command.MatchString(script):
			list = append(list, example{page: page, script: script, executedBy: test})
		default:
			for _, session := range strings.Split(code, "\n$ ")[1:] {
				script, output, _ := strings.Cut(session, "\n")
				list = append(list, example{page: page, script: script, output: output, executedBy: test})
			}
		}
	}
	for _, m := range codeSpan.FindAllStringSubmatch(codeBlock.ReplaceAllString(text, ""), -1) {
		if command.MatchString(m[1]) {
			list = append(list, example{page: page, script: normalize(m[1]), inline: true})
		}
	}
	return list
}

type guide []example

func readGuide(t *testing.T) guide { return readPages(t, guidePages...) }

// readPages returns the commands of some pages. A journey reads only those that it follows, so that a
// change of another page does not repeat it.
func readPages(t *testing.T, pages ...string) (g guide) {
	t.Helper()
	for _, page := range pages {
		g = append(g, parsePage(page, readPage(t, page))...)
	}
	return g
}

func readPage(t *testing.T, page string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(root, "docs", page+".md"))
	check(t, err)
	return string(text)
}

// messages returns the texts by which the guide lists problems.
func messages(t *testing.T) (list []string) {
	t.Helper()
	for _, page := range []string{problems, deployProblems} {
		found := regexp.MustCompile("(?m)^### `(.*)`$").FindAllStringSubmatch(readPage(t, page), -1)
		if len(found) == 0 {
			t.Fatalf("docs/%s.md has no messages", page)
		}
		for _, m := range found {
			list = append(list, m[1])
		}
	}
	return list
}

// findBlock returns the first block of a page that contains the text.
func findBlock(t *testing.T, page, text string) example {
	t.Helper()
	g := readPages(t, page)
	i := slices.IndexFunc(g, func(e example) bool {
		return !e.inline && strings.Contains("\n"+e.script+"\n"+e.output, text)
	})
	if i < 0 {
		t.Fatalf("docs/%s.md has no block with %q", page, text)
	}
	return g[i]
}

// hasBlockIn reports whether a script contains one of the blocks.
func (g guide) hasBlockIn(script string) bool {
	return slices.ContainsFunc(g, func(e example) bool { return !e.inline && strings.Contains(script, e.script) })
}

// missing returns the commands that are not part of an executed script.
func (g guide) missing(executed []string) (list []string) {
	for _, e := range g {
		pattern := regexp.MustCompile(placeholder.ReplaceAllString(regexp.QuoteMeta(e.script), `\S+`) + `($|[\s;)])`)
		if e.executedBy == "" && !slices.ContainsFunc(executed, pattern.MatchString) {
			list = append(list, e.page+": "+e.script)
		}
	}
	return list
}

func TestMissingCommands(t *testing.T) {
	page := strings.ReplaceAll("'gossip why NAME', 'gossip key', 'bind'\n  '''sh\n  a\n  b\n  '''\n'''sh\nc\n'''\n"+
		"'''\n$ d\noutput\n'''\n<!-- Not executed by tests: reason. -->\n'''sh\ne\n'''\n'''hcl\nf = 1\n'''\n", "'", "`")
	got := guide(parsePage("p", page)).missing([]string{"a\nb", "gossip why web-1", "gossip keys"})
	if want := []string{"p: c", "p: d", "p: gossip key"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestGuideSkipsNoBlock(t *testing.T) {
	page := strings.ReplaceAll("<!-- Not executed by tests: reason. -->\n'''sh\ne\n'''\n'''hcl\nf = 1\n'''\n", "'", "`")
	if got := guide(parsePage(recipes, page)).missing(nil); len(got) != 2 {
		t.Errorf("got %q, want both blocks", got)
	}
}

// variable matches what differs between two runs of a command.
var variable = regexp.MustCompile(`\d{4}-\d\d-\d\d|\d\d:\d\d(:\d\d)?|\b(\d+m)?\d+(\.\d+)? ?m?s\b|\b[0-9a-f]{8,}\b|\d+ bytes`)

// progress matches the time before a step of a deploy. A slow host prints further steps, such as waits.
var progress = regexp.MustCompile(`(?m)^ +\d+\.\ds `)

// printed reports whether out is the output that the guide shows. There, "..." stands for any text.
func (e example) printed(out string) bool {
	plain := func(text string) string { return variable.ReplaceAllString(normalize(text), "#") }
	pattern := regexp.MustCompile(` ?\\\.\\\.\\\. ?`).ReplaceAllString(regexp.QuoteMeta(plain(progress.ReplaceAllString(e.output, "...$0"))), ".*")
	return e.output == "" || regexp.MustCompile("^"+pattern+"$").MatchString(plain(out))
}

func TestPrinted(t *testing.T) {
	e := example{output: "began at 10:00:01\n...\n  0.0s  a\n  1.0s  b\ndone  after 1.2s\n"}
	for out, want := range map[string]bool{
		"began at 23:10:59\nx\n 0.1s a\n 2.0s waiting\n 9.0s b\ndone after 30s": true,
		"began at 23:10:59\n 0.1s a\ndone after 30s":                            false,
		"began at 23:10:59\n 0.1s a\n 9.0s b\nfailed after 30s":                 false,
		"began at 23:10:59\n 0.1s a\n 9.0s b\ndone after 30s\nmore":             false,
	} {
		if e.printed(out) != want {
			t.Errorf("%q: want %v", out, want)
		}
	}
}

// TestEachPageOfTheGuidesIsExecuted leaves out the page that TestLocalExample executes.
func TestEachPageOfTheGuidesIsExecuted(t *testing.T) {
	for _, folder := range []string{"guide", "guide/deploy"} {
		entries, err := os.ReadDir(filepath.Join(root, "docs", folder))
		check(t, err)
		for _, entry := range entries {
			page, isPage := strings.CutSuffix(folder+"/"+entry.Name(), ".md")
			if isPage && page != "guide/one-machine" && !slices.Contains(guidePages, page) {
				t.Errorf("add %s to guidePages", page)
			}
		}
	}
}

func TestDiscoveryNeedsNoTermOfDeploys(t *testing.T) {
	term := regexp.MustCompile(`(?i)\b(releases?|waves?|undo|compose|rollouts?)\b`)
	for _, page := range []string{threeHosts, routesPage, callAService, howItWorks, fromConsul, production, recipes, problems, removeGossip} {
		if found := term.FindAllString(codeBlock.ReplaceAllString(readPage(t, page), ""), -1); found != nil {
			t.Errorf("docs/%s.md has %q", page, found)
		}
	}
}

// TestExecutedByOtherTests checks that the tests that the guide names exist, and read the page.
func TestExecutedByOtherTests(t *testing.T) {
	if _, err := exec.LookPath("git"); err != nil {
		t.Skip("needs git")
	}
	for _, e := range readGuide(t) {
		if e.executedBy != "" &&
			exec.Command("git", "-C", root, "grep", "-qF", "--untracked", "--all-match", "-e", "func "+e.executedBy+"(", "-e", e.page, "*_test.go").Run() != nil {
			t.Errorf("docs/%s.md names %s, but no such test reads the page", e.page, e.executedBy)
		}
	}
}

// TestMarksOutsideOfBlocks checks that users do not copy remarks about tests.
func TestMarksOutsideOfBlocks(t *testing.T) {
	for _, e := range readGuide(t) {
		if strings.Contains(e.script, "executed by tests") {
			t.Errorf("docs/%s.md: write <!-- Not executed by tests: REASON --> above this block:\n%s", e.page, e.script)
		}
	}
}

// TestPagesNameThisVersion checks that users can install the files that "make release" builds. Only
// the command for a rollback names another version.
func TestPagesNameThisVersion(t *testing.T) {
	if _, err := exec.LookPath("git"); err != nil {
		t.Skip("needs git")
	}
	text, err := os.ReadFile(filepath.Join(root, "agent/x/buildinfo/VERSION"))
	check(t, err)
	want := strings.TrimSuffix(strings.TrimSpace(string(text)), "-dev")
	const file = `(?:gossip(?:-lbsync)?[_:=-]|VERSION=)v?(\d+\.\d+\.\d+)`
	lines, err := output("git", "grep", "-nE", "gossip|VERSION=", "--", "*.md")
	check(t, err)
	pattern, found := regexp.MustCompile(file), 0
	for line := range strings.Lines(lines) {
		for _, m := range pattern.FindAllStringSubmatch(line, -1) {
			found++
			if m[1] != want && !strings.Contains(line, "--allow-downgrades") {
				t.Errorf("want version %s in %s", want, strings.TrimSpace(line))
			}
		}
	}
	if found == 0 {
		t.Error("no page names a file of the release")
	}
}
