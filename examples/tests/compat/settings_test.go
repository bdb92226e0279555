package compat

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// documented returns the rows of all tables in the manual whose header begins with this text.
func (b *build) documented(t *testing.T, header string) (rows [][]string) {
	var pages []string
	for _, pattern := range []string{"*.md", "reference/*.md", "reference/*/*.md"} {
		found, err := filepath.Glob(filepath.Join(b.src, "docs", pattern))
		must(t, err)
		pages = append(pages, found...)
	}

	for _, page := range pages {
		for paragraph := range strings.SplitSeq(read(t, page), "\n\n") {
			if strings.HasPrefix(paragraph, header) {
				for _, line := range contentLines(paragraph)[2:] {
					rows = append(rows, strings.Split(line, "|")[1:])
				}
			}
		}
	}
	if len(rows) == 0 {
		t.Fatalf("found no table %q in the docs of %s", header, b.name)
	}
	return rows
}

const quotedName = "`([\\w.]+)"

// merge sets values in the object at a path.
func merge(into object, path []string, values object) object {
	at := into
	for _, step := range path {
		if at[step] == nil {
			at[step] = object{}
		}
		at = at[step].(object)
	}
	maps.Copy(at, values)
	return into
}

// trySamples adds the settings of each line of a file in testdata that the program accepts. A line
// is the path of a block and a JSON object.
func (s surface) trySamples(t *testing.T, b *build, file string, try func(path []string, values object) result) {
	for _, line := range contentLines(read(t, own("testdata", file))) {
		block, text, _ := strings.Cut(line, "{")
		path, values := strings.Fields(block), decode[object](t, "{"+text)
		if r := try(path, values); r.code != 0 {
			if b == tree {
				t.Logf("the tree rejects %s: %v", line, r)
			}
			continue
		}
		for key := range values {
			s[block+key] = present
		}
	}
	if try(nil, object{"no_such_setting": 1}).code == 0 {
		t.Error("an unknown setting is accepted, so acceptance proves nothing")
	}
}

// requireSamples fails if the release documents a setting for which it accepted no sample.
func (s surface) requireSamples(t *testing.T, rows [][]string, column int) {
	names := slices.Collect(maps.Keys(s))
	for _, row := range rows {
		for _, key := range matches(quotedName, row[column]) {
			if !slices.ContainsFunc(names, func(name string) bool { return strings.HasSuffix(" "+name, " "+key) }) {
				t.Errorf("testdata has no valid sample of the setting %s", key)
			}
		}
	}
}

// writeCredentials writes the files that samples name, because the agent checks their content.
func writeCredentials(t *testing.T, dir string) {
	public, private, err := ed25519.GenerateKey(nil)
	must(t, err)
	template := &x509.Certificate{NotAfter: time.Now().Add(time.Hour)}
	certificate, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	must(t, err)
	key, err := x509.MarshalPKCS8PrivateKey(private)
	must(t, err)
	write(t, dir, "cert.pem", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate})))
	write(t, dir, "key.pem", string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})))
	write(t, dir, "secret", "token")
}

func TestAgentSettings(t *testing.T) {
	empty := object{"string": "", "number": 0, "duration": "0s", "switch": false, "yes": false, "list": []any{}, "table": object{}}
	known := map[string]string{} // types by key
	guard(t, "settings", func(t *testing.T, b *build) surface {
		dir := tempDir(t)
		writeCredentials(t, dir)
		check := []string{"agent", "-check", "-bind", nowhere, "-data-dir", dir}
		try := func(path []string, values object) result {
			config := object{}
			if len(path) > 0 && path[0] == "service" {
				config["service"] = object{"name": "a"}
			}
			file := write(t, dir, "agent.json", encode(t, merge(config, path, values)))
			return b.run(t, dir, gossip, append(check, "-config-file", file)...)
		}
		if b != tree {
			for _, row := range b.documented(t, "| key | flag | type |") {
				for _, key := range matches(quotedName, row[0]) {
					known[key] = strings.Fields(row[2])[0]
				}
			}
		}
		s := surface{}
		for key, kind := range known {
			path := strings.Split(key, ".")
			if r := try(path[:len(path)-1], object{path[len(path)-1]: empty[kind]}); r.code == 0 {
				s[key] = kind
			} else if b != tree {
				t.Errorf("the release rejects its own setting %s: %v", key, r)
			}
		}
		s.trySamples(t, b, "definitions", try)
		if b != tree {
			s.requireSamples(t, b.documented(t, "| field | default |"), 0)
			s.requireSamples(t, b.documented(t, "| key in `site` |"), 0)
		}
		return s
	})
}

func TestLbsyncSettings(t *testing.T) {
	targets := map[string]string{
		"haproxy":   `{"config": "main", "runtime": {"socket": "s"}, "reload": {"master": "m"}, "backend": {"web": {"service": "web"}}}`,
		"nginx":     `{"config": "main", "precheck": "none", "upstream": {"web": {"service": "web"}}}`,
		"twemproxy": `{"restart": {"command": ["true"]}, "pool": {"web": {"service": "web", "listen": "127.0.0.1:19000"}}}`,
		"template":  `{"services": ["web"], "file": {"template": "template"}}`,
	}
	functions := map[string]bool{}
	guard(t, "lbsync-settings", func(t *testing.T, b *build) surface {
		dir := tempDir(t)
		for _, name := range []string{"main", "template", "secret"} {
			write(t, dir, name, "# gossip-lbsync\n")
		}
		try := func(path []string, values object) result {
			kind := "template"
			if len(path) > 1 && path[0] == "target" {
				kind = path[1]
			} else if values["keep_while_up"] != nil || values["routes"] != nil {
				kind = "haproxy"
			}
			target := merge(decode[object](t, targets[kind]), []string{"file"}, object{"dest": "out", "check": []any{}, "check_installed": []any{}})
			config := object{
				"state_dir": "state", "source": object{"gossip": object{"address": nowhere}},
				"service": object{"web": object{}}, "target": object{kind: object{"lb": target}},
			}
			return b.run(t, dir, lbsync, "check", "-config", write(t, dir, "lbsync.json", encode(t, merge(config, path, values))))
		}
		s := surface{}
		s.trySamples(t, b, "lbsync-settings", try)
		if b != tree {
			s.requireSamples(t, b.documented(t, "| block | key |"), 1)
			for _, row := range b.documented(t, "| functions |") {
				for _, name := range matches(quotedName, row[1]) {
					functions[name] = true
				}
			}
		}
		for name := range functions {
			write(t, dir, "template", "# gossip-lbsync\n{{if false}}{{"+name+` "a"}}{{end}}`)
			if try(nil, nil).code == 0 {
				s["template function "+name] = present
			}
		}
		return s
	})
}
