package install

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/internal/deploy/bundle"
	"github.com/gossip/gossip/agent/internal/deploy/install/compose"
)

// This file generates releases. They are valid for real Compose, with the images shop, stock and store.

type object = map[string]any

// serveCommand is the default command of these images.
const serveCommand = "/bin/serve"

// migrationScript prints one line with its edition and the config "stamp", and runs true or false.
const migrationScript = "echo %s $(/bin/busybox cat /stamp 2>/dev/null)\n%t\n"

// testService is a Compose service of a testRelease.
type testService struct {
	image, volume, network, file      string
	setting, port                     int
	labelled, config, secret, crashes bool
	stamp                             string // one of stampFields
}

func (s testService) isDatabase() bool { return strings.HasPrefix(s.image, "store:") }

func (s testService) isReplaced() bool { return s.labelled || strings.HasPrefix(s.image, "shop:") }

// testRelease is a project with its files. Its numbers are editions of contents.
type testRelease struct {
	tag                      int
	services                 map[string]testService
	editions                 map[string]int // of files, volumes and networks, and of "config", "secret" and "script"
	lacks                    string         // a mounted file
	migrates, migrationFails bool
	migrationStamp           string // one of migrationStampFields
}

func firstRelease() testRelease {
	return testRelease{migrates: true, editions: map[string]int{}, services: map[string]testService{
		"app": {image: "shop:${RELEASE}", port: 18000, network: "back", file: "app.conf", config: true},
		"db":  {image: "store:1", port: 18001, network: "back", file: "db.conf", volume: "data", secret: true},
	}}
}

func (r testRelease) tagName() string { return fmt.Sprint("v", r.tag%10) }

func (r testRelease) clone() testRelease {
	r.services, r.editions = maps.Clone(r.services), maps.Clone(r.editions)
	return r
}

func (r testRelease) edit(name string, change func(*testService)) {
	s := r.services[name]
	change(&s)
	r.services[name] = s
}

func (r testRelease) rename(from, to string) {
	r.services[to] = r.services[from]
	delete(r.services, from)
}

func (r testRelease) files() (list []bundle.File) {
	edition := func(name string) string { return fmt.Sprint("edition-", r.editions[name]) }
	files := map[string]string{".env": "PASSWORD=" + edition("secret") + "\n"}
	services, volumes, networks := object{}, object{}, object{}
	for name, s := range r.services {
		def := object{"image": s.image, "restart": "always", "environment": object{"SETTING": fmt.Sprint(s.setting)}, "networks": object{s.network: nil}}
		networks[s.network] = object{"labels": object{"edition": edition(s.network)}}
		mounts := []object{}
		if s.volume != "" {
			mounts = append(mounts, object{"type": "volume", "source": s.volume, "target": "/data"})
			volumes[s.volume] = object{"labels": object{"edition": edition(s.volume)}}
		}
		if s.file != "" {
			mounts = append(mounts, bindMount(s.file, "/file"))
			files[s.file] = edition(s.file)
		}
		set := func(key string, wanted bool, value any) {
			if wanted {
				def[key] = value
			}
		}
		set("volumes", len(mounts) > 0, mounts)
		set("ports", s.port != 0, []object{{"published": fmt.Sprint(s.port), "target": 80}})
		set("labels", s.labelled, object{"gossip.replace": "true"})
		set("configs", s.config, []object{{"source": "config"}})
		set("secrets", s.secret, []object{{"source": "secret"}})
		set("command", s.crashes, []string{"sh", "-c", "exit 1"})
		set("depends_on", name == "app" && r.migrates, object{"migrate": object{"condition": compose.WhenCompleted}})
		addStamp(def, volumes, s.stamp)
		services[name] = def
	}
	if r.migrates {
		services["migrate"] = object{
			"image": "stock:1", "network_mode": "none", "command": []string{"sh", "/scripts/run.sh"},
			"volumes": []object{bindMount("scripts", "/scripts")},
		}
		addStamp(services["migrate"].(object), volumes, r.migrationStamp)
		files["scripts/run.sh"] = fmt.Sprintf(migrationScript, edition("script"), !r.migrationFails)
	}
	text, _ := json.Marshal(object{
		"name": "web", "services": services, "volumes": volumes, "networks": networks,
		"configs": object{"config": object{"content": edition("config")}, "stamp": object{"content": "stamp-config-${RELEASE}"}},
		"secrets": object{"secret": object{"environment": "PASSWORD"}},
	})
	files["compose.yaml"] = string(text)
	delete(files, r.lacks)
	for _, name := range slices.Sorted(maps.Keys(files)) {
		list = append(list, bundle.File{Name: name, Data: []byte(files[name])})
	}
	return list
}

func bindMount(name, target string) object {
	return object{"type": "bind", "source": "./" + name, "target": target, "read_only": true, "bind": object{"create_host_path": true}}
}

// releaseGenerator changes releases at random.
type releaseGenerator struct {
	*rand.Rand
	serial int
}

func (g *releaseGenerator) oneOf(list []string) string { return list[g.IntN(len(list))] }

// first returns firstRelease with stamps.
func (g *releaseGenerator) first() testRelease {
	r := firstRelease()
	r.migrationStamp = g.oneOf(migrationStampFields)
	for _, name := range []string{"app", "db"} {
		r.edit(name, func(s *testService) { s.stamp = g.oneOf(stampFields) })
	}
	return r
}

// change returns the next release. An ordinary change must need no -force.
func (g *releaseGenerator) change(from testRelease) (r testRelease, what string, ordinary bool) {
	r = from.clone()
	r.tag += g.IntN(2)
	g.serial++
	n, fresh := g.serial, fmt.Sprint("new", g.serial)
	name := slices.Sorted(maps.Keys(r.services))[g.IntN(len(r.services))]
	s := r.services[name]
	replaced := s.isReplaced()
	added := testService{image: "stock:1", network: "back", port: 18001 + n, config: g.IntN(2) == 0, stamp: g.oneOf(stampFields)}
	changes := []struct {
		what               string
		possible, ordinary bool
		apply              func()
	}{
		{"a new tag", true, true, func() { r.tag = from.tag + 1 }},
		{"a new migration script", r.migrates, true, func() { r.editions["script"] = n }},
		{"add or remove the migration", true, true, func() { r.migrates = !r.migrates }},
		{"the stamp of the migration", r.migrates, true, func() { r.migrationStamp = g.oneOf(migrationStampFields) }},
		{"the stamp of " + name, true, replaced, func() { r.edit(name, func(s *testService) { s.stamp = added.stamp }) }},
		{"add a cache", true, true, func() { r.services[fresh] = added }},
		{"add a worker", true, true, func() { r.services[fresh] = testService{image: "shop:${RELEASE}", network: "back", secret: true} }},
		{"add a database", true, true, func() {
			added.image, added.volume = "store:1", []string{"", fresh}[g.IntN(2)]
			r.services[fresh] = added
		}},
		{"remove " + name, name != "app", !s.isDatabase(), func() { delete(r.services, name) }},
		{"rename " + name, name != "app", !s.isDatabase(), func() { r.rename(name, fresh) }},
		{"the label of " + name, true, true, func() { r.edit(name, func(s *testService) { s.labelled = !s.labelled }) }},
		{"a variable of " + name, true, replaced, func() { r.edit(name, func(s *testService) { s.setting = n }) }},
		{"the port of " + name, true, replaced, func() { r.edit(name, func(s *testService) { s.port = added.port }) }},
		{"the image of " + name, strings.HasSuffix(s.image, ":1"), replaced, func() {
			r.edit(name, func(s *testService) { s.image = strings.Replace(s.image, ":1", ":2", 1) })
		}},
		{"another network for " + name, true, replaced, func() { r.edit(name, func(s *testService) { s.network = fresh }) }},
		{"another volume for " + name, s.volume != "", false, func() { r.edit(name, func(s *testService) { s.volume = fresh }) }},
		{"change " + s.file, s.file != "" && s.file != r.lacks, replaced, func() { r.editions[s.file] = n }},
		{"forget " + s.file, s.file != "" && r.lacks == "", false, func() { r.lacks = s.file }},
		{"change the volume " + s.volume, s.volume != "", false, func() { r.editions[s.volume] = n }},
		{"change the network " + s.network, true, false, func() { r.editions[s.network] = n }},
		{"change the config", true, false, func() { r.editions["config"] = n }},
		{"change the secret", true, false, func() { r.editions["secret"] = n }},
	}
	for {
		if c := changes[g.IntN(len(changes))]; c.possible {
			c.apply()
			return r, c.what, c.ordinary && !leavesOldRelease(from, r)
		}
	}
}

// broken returns a release that must fail its deploy.
func (g *releaseGenerator) broken(from testRelease) testRelease {
	r := from.clone()
	r.tag++
	if g.IntN(2) == 0 {
		r.migrates, r.migrationFails = true, true
	} else {
		r.services["mistyped"] = testService{image: "stock:1", network: r.services["app"].network, crashes: true}
	}
	return r
}
