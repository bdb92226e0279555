package compose

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// printed is a Compose that prints one text.
type printed string

func (p printed) Output(context.Context, Command) (string, error) { return string(p), nil }

func TestWhatChangesADefinition(t *testing.T) {
	t.Parallel()
	const config = `name: web
services:
  db:
    image: postgres
    configs: [{source: settings}]
    networks: {back: null}
    volumes:
      - {type: bind, source: /etc/db, target: /etc/db, bind: {create_host_path: true}}
      - {type: volume, source: data, target: /data}
    #more
configs: {settings: {content: first}}
networks: {back: {name: web_back}}
volumes: {data: {name: web_data, driver_opts: {device: sda}}}
`
	read := func(text string) (Definition, []Resource) {
		p, err := Read(t.Context(), printed(text), Files{Paths: []string{filepath.Join(t.TempDir(), "compose.yaml")}})
		list, undefined := p.Defined(t.Context())
		if err := errors.Join(err, undefined); err != nil {
			t.Fatal(err)
		}
		return list[0].Definition, p.Resources()
	}
	definition, resources := read(config)
	for _, tt := range []struct {
		from, to          string
		service, resource bool
	}{
		{from: "create_host_path: true"},
		{from: "#more", to: `labels: {gossip.replace: "true"}`},
		{from: "#more", to: "environment: {RELEASE: v2}"},
		{from: "#more", to: "depends_on: {init: {condition: service_started}}"},
		{from: "#more", to: "x-note: text"},
		{from: "#more", to: "labels: {team: shop}", service: true},
		{from: "#more", to: "volumes_from: [db]", service: true},
		{from: "create_host_path: true", to: "propagation: shared", service: true},
		{from: "first", to: "second", service: true},
		{from: "sda", to: "sdb", resource: true},
		{from: "web_back", to: "other", service: true, resource: true},
		{from: "web_data", to: "other", service: true, resource: true},
	} {
		d, r := read(strings.Replace(config, tt.from, tt.to, 1))
		if d.Differs(definition) != tt.service || slices.Equal(r, resources) == tt.resource {
			t.Errorf("%+v: the service differs: %t; resources: %v", tt, d.Differs(definition), r)
		}
	}
}
