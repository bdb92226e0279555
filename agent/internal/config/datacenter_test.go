package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestDatacenterAndNodeMeta(t *testing.T) {
	t.Parallel()
	for args, want := range map[string]string{
		"":                                     "dc1 map[] []",
		"-datacenter EU_west-1":                "eu_west-1 map[] []",
		"-datacenter a.b":                      "must have 1 to 63",
		"-datacenter _tcp":                     "must have 1 to 63",
		"-datacenter Service":                  "another meaning",
		"-node-meta rack=r1 -tag env=prod":     "dc1 map[env:prod rack:r1] []",
		"-node-meta rack=r1 -tag rack=r1":      "dc1 map[rack:r1] []",
		"-node-meta rack=r1 -tag rack=r2":      `different values for "rack"`,
		"-node-meta rack=r1 -tags-file t.json": "cannot be combined with tags_file",
		"-node-meta role=db":                   `dc1 map[role:db] [Warning: node_meta publishes the service "db"`,
	} {
		c, err := parse(strings.Fields(args)...)
		if err != nil {
			t.Fatal(err)
		}
		warnings, err := c.Complete()
		got := fmt.Sprint(c.Datacenter, " ", c.Tags, " ", warnings)
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, want) {
			t.Errorf("%q: got %s, want %s", args, got, want)
		}
	}
}
