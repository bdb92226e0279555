package config

import (
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"testing"
)

// loadFolder reads files as "gossip agent -config-dir" does. Names alternate with contents.
func loadFolder(t *testing.T, files ...string) (c Config, warnings, errs string) {
	t.Helper()
	dir := t.TempDir()
	for i := 0; i < len(files); i += 2 {
		if err := os.WriteFile(filepath.Join(dir, files[i]), []byte(files[i+1]), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	fs := flag.NewFlagSet("", flag.ContinueOnError)
	fs.SetOutput(io.Discard)
	src := Flags(fs, nil)
	if err := fs.Parse([]string{"-config-dir", dir}); err != nil {
		t.Fatal(err)
	}
	c, _, list, err := src.Load()
	if err != nil {
		errs = err.Error()
	}
	short := strings.NewReplacer(dir+string(filepath.Separator), "")
	return c, short.Replace(strings.Join(list, "\n")), short.Replace(errs)
}

// Consul's keys have the same result as gossip's settings.
func TestConsulKeysAreTranslated(t *testing.T) {
	t.Parallel()
	const key = `"MDEyMzQ1Njc4OTAxMjM0NQ=="`
	for consul, own := range map[string]string{
		`advertise_addr_wan_ipv4 = "192.0.2.1" advertise_addr_wan_ipv6 = "2001:db8::1"`: `tagged_addresses { wan_ipv4 = "192.0.2.1" wan_ipv6 = "2001:db8::1" }`,

		`bind_addr = "10.0.0.1" advertise_addr = "{{ GetPrivateIP }}"`: `bind = "10.0.0.1" advertise = "{{ GetPrivateIP }}"`,
		`serf_lan = "10.0.0.2" bind_addr = "10.0.0.1"`:                 `bind = "10.0.0.2"`,
		`bind = "10.0.0.3" bind_addr = "10.0.0.1"`:                     `bind = "10.0.0.3"`,
		`bind_addr = "10.0.0.1" BIND_ADDR = "10.0.0.2"`:                `bind = "10.0.0.2"`,

		`encrypt = ` + key + ` retry_max = 3 log_json = true`:  `encrypt_key = ` + key + ` retry_max_attempts = 3 log_format = "json"`,
		`encrypt = "" server = true ports { serf_lan = 9301 }`: ``,

		`addresses { dns = "127.0.0.1  ::1" }`:            `dns_addr = "127.0.0.1:8600,[::1]:8600"`,
		`recursor = "10.0.0.2"`:                           `recursors = ["10.0.0.2"]`,
		`client_addr = "0.0.0.0"`:                         `http_addr = "0.0.0.0:8500" dns_addr = "0.0.0.0:8600"`,
		`client_addr = "::" ports { dns = 53 http = -1 }`: `http_addr = "" dns_addr = "[::]:53"`,
		`client_addr = "[::1]" http_addr = ":1"`:          `http_addr = ":1" dns_addr = "[::1]:8600"`,
		`ports { dns = -1 } ports { http = 80 }`:          `http_addr = "127.0.0.1:80" dns_addr = ""`,
		`ports = [{ dns = 53 }]`:                          `dns_addr = "127.0.0.1:53"`,

		`client_addr = "{{ GetPrivateIP }}" addresses { http = "unix:///run/s" } unix_sockets { mode = "0660" }`: `
			http_addr = "unix:///run/s" dns_addr = "{{ GetPrivateIP }}:8600" socket_mode = "0660"`,
		`ports { https = 8501 } tls { https { cert_file = "b" } defaults { cert_file = "a" key_file = "k" verify_incoming = false } }`: `
			https_addr = "127.0.0.1:8501" tls_cert = "b" tls_key = "k"`,
		`alt_domain = "a." domain = "b." dns_config { node_ttl = "0s" a_record_limit = 3 service_ttl { "*" = "5s" } }`: `
			dns_alt_zones = ["a.", "b."] dns_node_ttl = "0s" dns_answers = 3 dns_service_ttl = "5s"`,
		`dns_config { enable_truncate = true }`:                    `dns_answers = 65535`,
		`dns_config { enable_truncate = false }`:                   ``,
		`dns_config { enable_truncate = true a_record_limit = 3 }`: `dns_answers = 3`,

		`alt_domain = "a." server_rejoin_age_max = "168h"`: `dns_alt_zones = ["consul.", "a."]`,
		`alt_domain = "a." dns_alt_zones = ["consul"]`:     `dns_alt_zones = ["consul", "a."]`,
		`telemetry { statsd_address = "h:1" disable_hostname = true } limits { http_max_conns_per_client = 9 }`: `
			statsd_addr = "h:1" http_max_connections_per_client = 9`,
		`acl { enabled = false default_policy = "deny" } connect { enabled = false } watches = [] verify_outgoing = false`: ``,
	} {
		got, warnings, errs := loadFolder(t, "a.hcl", consul)
		want, _, ownErrs := loadFolder(t, "a.hcl", own)
		if errs != "" || ownErrs != "" || warnings == "" || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: errors %q and %q, warnings %q\ngot  %+v\nwant %+v", consul, errs, ownErrs, warnings, got, want)
		}
	}
}

func TestConsulErrors(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		`acl { tokens { agent = "hidden" } }`:            "Consul's acl is not supported",
		`acl_master_token = "hidden"`:                    "Consul's acl_master_token is not supported",
		"tls {\n defaults {\n verify_incoming = true }}": "line 3: Consul's tls.defaults.verify_incoming is not supported",
		`verify_incoming = "true"`:                       "set tls_client_ca",
		`tls { https { verify_all = true } }`:            "invalid keys: tls.https.verify_all",
		`http_config { "a\nb" = 1 }`:                     `invalid keys: "http_config.a\nb"`,
		`tls = true`:                                     "'tls' expected an object",
		`ports { http = "80" }`:                          "ports.http must be a number",
		`log_json = "hidden"`:                            "log_json cannot be a string",
		`retry_max = "hidden"`:                           "retry_max is not valid",
		`encrypt = "hidden"`:                             "(in 'a.hcl' line 1)",
		`client_addr = "127.0.0.1 {{ GetPrivateIP }}"`:   "client_addr must be one address",

		`server = false retry_join = ["a", "provider=aws secret_access_key=hidden"]`: "seed 2 of retry_join is Consul's cloud auto-join",
		`server = false start_join = ["10.0.0.1:8301"]`:                              "seed 1 of start_join has the port 8301",
		`ports { serf_lan = 9301 } retry_join = ["a:9301"]`:                          "has the port 9301",
	} {
		if _, warnings, errs := loadFolder(t, "a.hcl", text); !strings.Contains(errs, want) || strings.Contains(warnings+errs, "hidden") {
			t.Errorf("%s: got %q and the warnings %q, want %q", text, errs, warnings, want)
		}
	}
}

func TestConsulWarnings(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		`retry_join = ["provider=aws", "a:8301"]`: "seed 1 of retry_join is Consul's cloud auto-join",
		`retry_join = ["a", "10.0.0.1:99999"]`:    "seed 2 of retry_join cannot be joined",
		`service { name = "a" token = "hidden" }`: "'a.hcl' line 1: the token of a service or check is not used",
		`server = true`:                                      "the files set no encryption key",
		`client_addr = "0.0.0.0"`:                            "other hosts always need a token",
		`addresses { http = "unix:///s" }`:                   "every user of this host can use the agent",
		`ui = true data_dir = "/opt/consul"`:                 "reads none of Consul's data",
		`ui = true service { name = "a" token = "hidden" }`:  "'a.hcl' line 1: the token of a service or check is not used",
		`ui = true bind = "10.0.0.1" bind_addr = "10.0.0.2"`: "bind_addr is not used for bind, which is set in 'a.hcl' line 1",
	} {
		if _, warnings, errs := loadFolder(t, "a.hcl", text); errs != "" || !strings.Contains(warnings, want) || strings.Contains(warnings, "hidden") {
			t.Errorf("%s: got %q and the warnings %q, want %q", text, errs, warnings, want)
		}
	}
}

// The parts of an address can be in several files, and a later file replaces a value.
func TestConsulKeysInSeveralFiles(t *testing.T) {
	t.Parallel()
	c, warnings, errs := loadFolder(t, "a.json", "{\"ports\": {\n\"dns\": 53,\n\"http\": 1, \"https\": null}}",
		"b.hcl", `client_addr = "10.0.0.1" ports { http = 2 }`)
	if c.DNSAddr != "10.0.0.1:53" || c.HTTPAddr != "10.0.0.1:2" || errs != "" ||
		!strings.Contains(warnings, "'a.json' line 3: Consul's ports.http is not used: a later value replaces it") {
		t.Errorf("got %q, %q, %q and\n%s", c.DNSAddr, c.HTTPAddr, errs, warnings)
	}
}

// Each key of the table is reported with any value, and hides no setting of gossip.
func TestEveryConsulKeyIsReported(t *testing.T) {
	t.Parallel()
	seen := map[string]bool{}
	for _, rule := range consulRules {
		if _, ok := findSetting(rule.setting); !ok && rule.setting != "" {
			t.Errorf("%s: there is no setting %s", rule.keys, rule.setting)
		}
		for key := range strings.FieldsSeq(rule.keys) {
			path := strings.Split(key, ".")
			if _, own := findSetting(path[0]); own || isGroup(path[0]) || seen[key] {
				t.Errorf("%s is a setting, or has two rules", key)
			}
			seen[key] = true
			for _, value := range []string{`true`, `"text"`, `1`, `["text"]`, `{"a": true}`} {
				text := `{"` + strings.Join(path, `": {"`) + `": ` + value + strings.Repeat("}", len(path))
				l := newLoader(Default())
				l.errs = l.loadFile("a.json", []byte(text))
				l.applyConsul()
				warnings, errs := strings.Join(l.cfg.warnings, "\n"), l.errs.Error()
				if rule.refused != "" {
					warnings = ""
				}
				if !strings.Contains(warnings+errs, key) {
					t.Errorf("%s: got %q and the warnings %q", text, errs, warnings)
				}
			}
		}
	}
	for key := range strings.FieldsSeq(consulShared) {
		if _, own := findSetting(key); !own && !isDefinition(key) {
			t.Errorf("there is no setting %s", key)
		}
	}
}

// The advice names only settings that exist.
func TestConsulAdviceNamesSettings(t *testing.T) {
	t.Parallel()
	for _, rule := range consulRules {
		for _, name := range regexp.MustCompile(`[a-z]+(_[a-z]+)+`).FindAllString(fmt.Sprint(rule.unused, rule.refused), -1) {
			if _, ok := findSetting(name); !ok && name != "output_max_size" { // a field of checks
				t.Errorf("%s: there is no setting %s", rule.keys, name)
			}
		}
	}
}

func TestInvitedAgentGetsNoFalseWarningOfConsul(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for name, text := range map[string]string{"00-cluster.hcl": `data_dir = "data"`, "consul.hcl": "server = false"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	fs := flag.NewFlagSet("", flag.ContinueOnError)
	src := Flags(fs, nil)
	if err := fs.Parse([]string{"-config-dir", dir, "-invitation-file", "invitation"}); err != nil {
		t.Fatal(err)
	}

	_, _, warnings, err := src.Load()
	got := strings.Join(warnings, "\n")
	if err != nil || strings.Contains(got, "encryption key") || strings.Contains(got, "Consul's data") {
		t.Errorf("got %v, and the warnings %q", err, got)
	}
}
