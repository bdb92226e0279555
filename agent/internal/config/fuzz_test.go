package config

import (
	"strings"
	"testing"
)

func FuzzJSON(f *testing.F) {
	f.Add([]byte(`{"node_name": "a", "tags": {"a": "b"}, "mdns": {"disable_ipv4": true}, "protocol": 4.5}`))
	f.Add([]byte(`{"start_join": ["a"], "retry_interval": "3s"} trailing`))
	f.Add([]byte(`{"a": {"b": [1, null, {}]}}`))
	f.Add([]byte(`[`))
	f.Fuzz(func(t *testing.T, src []byte) { checkFile(t, "x.json", src) })
}

func FuzzHCL(f *testing.F) {
	f.Add([]byte("node_name = \"a\"\ntags { a = \"b\" }\nmdns {\n disable_ipv4 = true\n}\nprotocol = 4"))
	f.Add([]byte("start_join = [\"${1}\", <<E\nx\nE\n]"))
	f.Add([]byte("/* c */ event_handlers = [\"echo $${X:-\\\"y\\\"} \\u00e9\", \"b\",] // d\nmdns = {} # e"))
	f.Add([]byte("retry_max_attempts = 0x1F, protocol = -0.4e+1 bind = <<-E\r\n x\r\n E\r\n"))
	f.Add([]byte("tags {a = [{b = [[1] true]}]} tags \"l\" {} \"a\" ="))
	f.Fuzz(func(t *testing.T, src []byte) { checkFile(t, "x.hcl", src) })
}

// checkFile loads any text as a file. Each error is one line that names the file.
func checkFile(t *testing.T, name string, src []byte) {
	l := newLoader(Default())
	l.cfg.NodeName = "n"
	for _, err := range l.loadFile(name, src) {
		if !strings.HasPrefix(err.Error(), "error decoding '"+name+"': ") || strings.Contains(err.Error(), "\n") {
			t.Errorf("unclear error: %v", err)
		}
	}
	_, _ = l.cfg.Complete() // may return an error, but must not panic
}
