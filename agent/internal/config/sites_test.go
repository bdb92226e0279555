package config

import (
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"
)

func loadSites(t *testing.T, name, text string) ([]Site, error) {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	c := Default()
	if err := Load(&c, path); err != nil {
		return nil, err
	}
	_, err := c.Complete()
	return c.Sites, err
}

func TestSites(t *testing.T) {
	t.Parallel()
	want := []Site{
		{Name: "ap", Addresses: []string{"127.0.0.1:1"}, MaxSize: 1, MaxRate: 10, StaleLimit: time.Minute},
		{Name: "us", Addresses: []string{"tls://a:1", "tls://[::1]:2"}, CAFile: "ca", TokenFile: "t", MaxSize: 16, MaxRate: 500, StaleLimit: 5 * time.Minute},
	}
	for name, text := range map[string]string{
		"a.hcl": `site "ap" { addresses = ["127.0.0.1:1"], max_size = 1, max_rate = 10, stale_limit = "1m" }
			site "US" { addresses = ["tls://a:1", "tls://[::1]:2"], ca_file = "ca", token_file = "t" }`,
		"a.json": `{"site": {"ap": {"addresses": ["127.0.0.1:1"], "max_size": 1, "max_rate": 10, "stale_limit": "1m"},
			"us": {"addresses": ["tls://a:1", "tls://[::1]:2"], "ca_file": "ca", "token_file": "t"}}}`,
	} {
		if got, err := loadSites(t, name, text); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: %+v, %v", name, got, err)
		}
	}
}

func TestMistakesInSites(t *testing.T) {
	t.Parallel()
	const at = `addresses = ["tls://a:1"]`
	for text, want := range map[string]string{
		`site "us" {}`:        "give 1 to 8 addresses",
		`site { ` + at + ` }`: "a site needs a name",
		`site = "us"`:         "expected sites by name",
		"site \"us\" {\n" + at + "\ntoken = \"secret\"\n}":                `line 3: site "us": there is no setting "token"`,
		"site \"us\" {\n" + at + "\nmax_rate = 0\n}":                      "line 3: site \"us\": max_rate is 0, but must be at least 10",
		`site "us" { addresses = "tls://a:1" }`:                           "expected a list of strings",
		`site "us" { addresses = ["tls://a"] }`:                           "must have the form",
		`site "us" { addresses = ["10.0.0.1:7373"] }`:                     "must begin with tls://",
		`site "us" { addresses = ["[::1]:1"], ca_file = "c" }`:            "TLS files are set",
		`site "us" { ` + at + `, client_key_file = "k" }`:                 "set both",
		`site "tag" { ` + at + ` }`:                                       "another meaning",
		`site "dc1" { ` + at + ` }`:                                       "name of this agent's datacenter",
		`site "us" { ` + at + ` } site "US" { ` + at + ` }`:               "two sites with the name",
		`site "a" { ` + at + `, max_size = 500 } site "b" { ` + at + ` }`: "adds up to 516 MiB",
	} {
		if _, err := loadSites(t, "a.hcl", text); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: %v, want %s", text, err, want)
		}
	}
}
