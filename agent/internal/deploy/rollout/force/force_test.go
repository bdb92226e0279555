package force

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"testing"
)

var update = flag.Bool("update", false, "write the table into the manual")

func TestSet(t *testing.T) {
	set := Set("").With(Migration).Union("later migration").With(Migration)
	const want = "[later migration, which protects data: an earlier deploy is still running a migration]"
	if got := fmt.Sprint(set.Describe()); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestEachGuardHasOneRow(t *testing.T) {
	source, err := os.ReadFile("table.go")
	if err != nil {
		t.Fatal(err)
	}
	constants := regexp.MustCompile(`Guard = "([a-z-]+)"`).FindAllSubmatch(source, -1)
	if len(constants) != len(table) {
		t.Errorf("%d guards have %d rows", len(constants), len(table))
	}
	for _, match := range constants {
		if g := Set(match[1]).Describe()[0]; g.Protects == "" || g.Cause == "" || g.Remedy == "" {
			t.Errorf("the row of %s is missing or incomplete", g.Name)
		}
	}
}

func TestManual(t *testing.T) {
	const path = "../../../../../docs/reference/deploy/force.md"
	page, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}

	want := "| guard | protects | applies if | instead of -force |\n| --- | --- | --- | --- |\n"
	for _, r := range table {
		want += fmt.Sprintf("| `%s` | %s | %s | %s |\n", r.guard, r.protects, r.cause, r.remedy)
	}
	want = regexp.MustCompile(` (-[a-z][a-z-]+|gossip[.-][a-z]+)`).ReplaceAllString(want, " `$1`")

	listed := regexp.MustCompile(`\| guard \|.*\n(\|.*\n)*`)
	if *update {
		page = listed.ReplaceAllLiteral(page, []byte(want))
		if err := os.WriteFile(path, page, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if string(listed.Find(page)) != want {
		t.Error("docs/reference/deploy/force.md is outdated; run 'make docs'")
	}
}
