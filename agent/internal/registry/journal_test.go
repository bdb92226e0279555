package registry

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/service"
)

func (n *node) file(name string) []byte {
	synctest.Wait()
	data, _ := os.ReadFile(filepath.Join(n.dir, name))
	return data
}

func TestJournal(t *testing.T) {
	reported := func(name string, test func(*node)) {
		onNode(t, name, func(n *node) {
			n.must(n.register(passingTTL))
			time.Sleep(time.Second)
			n.must(n.report(service.Critical))
			n.must(n.report(service.Warning))
			test(n)
		})
	}
	reported("a report rewrites no file", func(n *node) {
		services, results := n.file("services.json"), n.file("checks.json")
		n.must(n.report(service.Passing))
		n.is(service.Passing)
		n.must(n.report(service.Warning))
		time.Sleep(time.Second)
		if !bytes.Equal(services, n.file("services.json")) || !bytes.Equal(results, n.file("checks.json")) {
			n.t.Error("a file has changed")
		}
		n.restartAfter(time.Minute)
		n.always(service.Warning)
	})
	reported("incomplete line", func(n *node) {
		n.crash()
		n.write("checks.log", string(n.file("checks.log"))+`{"journal":"`)
		n.start()
		n.must(n.report(service.Passing))
		n.restartAfter(0)
		n.always(service.Passing)
	})
	reported("lines from before the last save", func(n *node) {
		old := n.file("checks.log")
		n.must(n.Deregister("web"))
		n.must(n.register(ttl))
		n.crash()
		n.write("checks.log", string(old))
		n.start()
		n.always(service.Critical)
	})
	reported("only the results were saved", func(n *node) {
		services, journal := n.file("services.json"), n.file("checks.log")
		n.checks.Invalidate("service:web", "updated")
		time.Sleep(time.Second)
		n.crash()
		n.write("services.json", string(services))
		n.write("checks.log", string(journal))
		n.start()
		n.always(service.Critical)
	})
	reported("stop", func(n *node) {
		if n.Stop(); n.file("checks.log") != nil || !bytes.Contains(n.file("services.json"), []byte(`{"status":"warning"}`)) {
			n.t.Errorf("services.json lacks the report: %s", n.file("services.json"))
		}
		if n.report(service.Passing) == nil {
			n.t.Error("a report after Stop is confirmed")
		}
	})
	reported("limit", func(n *node) {
		output := strings.Repeat("x", 4000)
		for range maxJournal/len(output) + 10 {
			n.must(n.UpdateCheck("service:web", service.Warning, output))
		}
		if size := len(n.file("checks.log")); size > maxJournal+journalPerService+2*len(output) {
			n.t.Errorf("the journal has %d bytes", size)
		}
	})
}
