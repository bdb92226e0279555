//go:build long

package install

import (
	"fmt"
	"testing"

	"github.com/gossip/gossip/agent/internal/deploy/install/protocol"
)

func TestInterruptedInstallWithFiles(t *testing.T) {
	if testing.Short() {
		t.Skip("takes seconds")
	}
	t.Parallel()
	for name, change := range map[string]func(testRelease){
		"ordinary": func(r testRelease) {
			r.editions["script"], r.editions["app.conf"] = 1, 1
			r.services["cache"] = testService{image: "stock:1", network: "back", file: "cache.conf"}
		},
		"renamed":  func(r testRelease) { r.rename("db", "postgres") },
		"kept":     func(r testRelease) { r.editions["secret"], r.editions["back"] = 1, 1 },
		"labelled": func(r testRelease) { r.edit("db", func(s *testService) { s.labelled, s.setting = true, 1 }) },
	} {
		for _, then := range []string{"retry", "rollback", "catch up", "return late"} {
			t.Run(name+"/"+then, func(t *testing.T) {
				steps := 0
				for completed := false; !completed && !t.Failed(); steps++ {
					withTrial(t, func(m *modelHost, tr *trial, next testRelease) {
						change(next)
						order := protocol.Order{Purpose: protocol.ForDeploy, Rollout: "interrupted", Force: true}
						completed = tr.interrupt(m, steps, order, next)
						tr.story, tr.installed = append(tr.story, fmt.Sprint("interrupted at ", steps)), next
						tr.checkVolumeUsers()
						switch then {
						case "retry":
							tr.succeeded(tr.send(order, next))
						case "rollback":
							m.want(tr.rollBack(order, firstRelease()).Drift, "[]")
						case "catch up":
							tr.succeeded(tr.send(protocol.Order{}, next))
						default:
							tr.succeeded(tr.send(protocol.Order{}, firstRelease()))
						}
						tr.compareWithNewHosts()
					})
				}
				t.Log(steps, "moments")
			})
		}
	}
}
