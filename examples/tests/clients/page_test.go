//go:build long && linux

package clients

import (
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/gossip/gossip/examples/tests/internal/harnesstest"
)

// page is the text of docs/reference/dns/clients.md.
type page string

func readPage(t *testing.T) page {
	return page(harnesstest.Must(os.ReadFile("../../../docs/reference/dns/clients.md"))(t))
}

var codeBlock = regexp.MustCompile("(?ms)^```\\w+\n(.*?)^```$")

// blocks returns the code blocks of a section, which must have at least one.
func (p page) blocks(t *testing.T, title string) (blocks []string) {
	t.Helper()
	_, section, _ := strings.Cut(string(p), "\n## "+title+"\n")
	section, _, _ = strings.Cut(section, "\n## ")
	for _, match := range codeBlock.FindAllStringSubmatch(section, -1) {
		blocks = append(blocks, match[1])
	}
	if len(blocks) == 0 {
		t.Fatalf("the page has no setting for %s", title)
	}
	return blocks
}

// allowedLoss returns how many requests a client may lose in a situation.
func (p page) allowedLoss(client, situation string) int {
	const usual = 2
	row := regexp.MustCompile(`(?m)^\| ` + client + ` \| ` + situation + ` \| (\d+) \|`).FindStringSubmatch(string(p))
	if row == nil {
		return usual
	}
	n, _ := strconv.Atoi(row[1]) // the pattern has only digits
	return n
}
