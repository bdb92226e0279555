package install

import (
	"cmp"
	"testing"

	"github.com/gossip/gossip/agent/internal/deploy/bundle"
	"github.com/gossip/gossip/agent/internal/deploy/install/compose"
	"github.com/gossip/gossip/agent/internal/deploy/install/protocol"
)

func TestReportNamesOverriddenGuards(t *testing.T) {
	t.Parallel()
	for want, change := range map[string]func(*testRelease){
		"":                  func(*testRelease) {},
		"changed-container": func(r *testRelease) { r.editions["secret"]++ },
		"changed-resource":  func(r *testRelease) { r.editions["back"]++ },
		"missing-mount":     func(r *testRelease) { r.lacks = "app.conf" },
		"removed-service":   func(r *testRelease) { r.rename("db", "postgres") },
		"blocked-service changed-container": func(r *testRelease) {
			r.services["pool"] = testService{image: "stock:1", network: "back", port: r.services["db"].port}
			r.edit("db", func(s *testService) { s.port++ })
		},
		"changed-container moved-volume": func(r *testRelease) {
			r.edit("db", func(s *testService) { s.volume = "other" })
		},
	} {
		withTrial(t, func(m *modelHost, tr *trial, next testRelease) {
			change(&next)
			order := tr.order(protocol.ForDeploy)
			order.Force = true
			tr.succeeded(tr.send(order, next))
			m.want(tr.report().Overridden, want)

			tr.rollBack(order, firstRelease())
			m.want(tr.report().Overridden, want)

			harmless := firstRelease()
			harmless.tag += 2
			tr.try(protocol.ForDeploy, true, harmless)
			m.want(tr.report().Overridden, "")
		})
	}
}

func TestChangesThatNeedForce(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		change         func(*testRelease)
		problem, drift string
	}{
		{func(r *testRelease) { r.edit("db", func(s *testService) { s.volume = "other" }) }, "volume of db another source", "[db]"},
		{func(r *testRelease) { r.editions["db.conf"]++ }, "file that db mounts", "[db]"},
		{func(r *testRelease) { r.editions["secret"]++ }, "definition of db", "[db]"},
		{func(r *testRelease) { r.editions["data"]++ }, "changes the volume web_data", "[web_data]"},
		{func(r *testRelease) { r.editions["back"]++ }, "changes the network web_back", "[web_back]"},
		{func(r *testRelease) { r.lacks = "app.conf" }, "lacks app.conf, which app mounts", "[app]"},
		{func(r *testRelease) { r.rename("db", "postgres") }, "lacks db", "[]"},
	} {
		withTrial(t, func(m *modelHost, tr *trial, next testRelease) {
			tt.change(&next)
			m.want(tr.deployed(next), "the*"+tt.problem+"*, or use -force")
			m.want(tr.Install(m.t.Context(), tr.order(protocol.ForDeploy), tr.seal(next)), "*, or use -force") // without a download
			m.want(tr.try(protocol.ForDeploy, true, next), "[-force has accepted that*"+tt.problem+"*] "+tt.drift)
			next.tag++
			m.want(tr.deployed(next), "[*] "+tt.drift)
			m.want(tr.try(protocol.ForUndo, false, firstRelease()), "[*] []")
			m.want(tr.try("", false, next), "[the*"+tt.problem+"*] "+tt.drift)
			tr.compareWithNewHosts()
		})
	}
}

func TestReportNamesTheGuardsOfFiles(t *testing.T) {
	t.Parallel()
	withKey(t, func(h keyedHost) {
		h.want(h.send(protocol.ForDeploy, h.seal("a"), "a"), "[]")
		value, _, err := h.key.Seal("v2", []bundle.File{{Name: "docker-compose.yml", Data: []byte(shopFile)}})
		must(h.t, err)
		h.carry(protocol.Order{Purpose: protocol.ForDeploy, Rollout: "b", Force: true}, value)
		h.want(h.report().Overridden, "compose-name restored-file")
	})
}

// The user edits the volume in the host's own Compose file.
func TestRestartRefusesAnotherVolume(t *testing.T) {
	t.Parallel()
	const problem = "the release gives a volume of app another source, without the present data in /data"
	for name, tt := range map[string]struct {
		order            protocol.Order
		want, overridden string
	}{
		"restart":        {protocol.Order{Purpose: protocol.ForRestart}, problem + "*, or use -force", ""},
		"forced restart": {protocol.Order{Purpose: protocol.ForRestart, Force: true}, "[-force has accepted that " + problem + "*]", "moved-volume"},
		"undo":           {protocol.Order{Purpose: protocol.ForUndo, Release: "v0"}, "[" + problem + "*]", ""},
		"catch-up":       {protocol.Order{Release: "v2"}, "[" + problem + "*]", ""},
	} {
		t.Run(name, func(t *testing.T) {
			withShop(t, func(h *fakeHost) {
				h.edit("name: web", "name: web\nvolumes: {other: {name: web_other}}")
				h.edit("app:\n", "app:\n    volumes: [{type: volume, source: other, target: /data}]\n")
				h.find("app").Mounts = []compose.Attachment{{Type: "volume", Name: "web_data", Destination: "/data", RW: true}}
				app := h.find("app").ID

				order := tt.order
				order.Release = cmp.Or(order.Release, "v1")
				order.Rollout = "a"
				h.want(h.carry(order, nil), tt.want)
				h.want(h.report().Overridden, tt.overridden)
				if name == "restart" {
					h.want(h.do(protocol.ForRollback, "v1", "a"), "skipped")
					h.want(h.find("app").ID, app)
				}
			})
		})
	}
}

// A database that has kept its volume in a forced deploy blocks no restart.
func TestRestartAcceptsAKeptVolume(t *testing.T) {
	t.Parallel()
	withTrial(t, func(m *modelHost, tr *trial, next testRelease) {
		next.edit("db", func(s *testService) { s.volume = "other" })
		m.want(tr.try(protocol.ForDeploy, true, next), "[-force*] [db]")
		m.want(tr.try(protocol.ForRestart, false, next), "[*] [db]")
	})
}
