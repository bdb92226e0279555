package main

import (
	"encoding/binary"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/gossip/gossip/lbsync/internal/lbtest"
)

// saved has the ways in which editors and shells save a text.
var saved = map[string]func(string) string{
	"plain": func(text string) string { return text },
	"BOM":   func(text string) string { return "\uFEFF" + text },
	"CR":    strings.NewReplacer("\n", "\r").Replace,
	"PowerShell": func(text string) string {
		data, _ := binary.Append(nil, binary.LittleEndian, utf16.Encode([]rune("\uFEFF"+strings.ReplaceAll(text, "\n", "\r\n"))))
		return string(data)
	},
}

// TestSavedFiles: configuration, templates, included files and members give the same result however
// they are saved.
func TestSavedFiles(t *testing.T) {
	t.Parallel()
	for variant, save := range saved {
		dir := t.TempDir()
		for name, text := range map[string]string{
			"a.HCL":    "# a\nstate_dir = \"state\"\ntarget \"template\" \"t\" {\nservices = [\"web\"]\nfile {\ntemplate = \"t.tmpl\"\ndest = \"out\"\n}\n}\n",
			"b.Json":   "{\"service\": {\"web\": {}},\n\"source\": {\"gossip\": {}}}\n",
			"._b.json": "not read",
			"t.tmpl":   "{{file `head`}}{{range .Services.web.Servers}}{{.HostPort}}\n{{end}}",
			"head":     "é\n",
			"members":  `{"members": [{"name": "a", "addr": "10.0.0.1", "status": "Alive ", "tags": {"svc:web": "80"}}]}`,
		} {
			lbtest.Write(t, dir, name, save(text))
		}
		r := command(t.Context(), "render", "-config", dir, "-from", filepath.Join(dir, "members"), "template/t")
		if r.code != exitOK || r.stdout != "é\n10.0.0.1:80\n" {
			t.Errorf("%s: got %+v", variant, r)
		}
	}
}

func TestAdoptSavedFile(t *testing.T) {
	t.Parallel()
	rpc := twoServers(t)
	for variant, save := range saved {
		p := proxy{t.TempDir(), rpc}
		lbtest.Write(t, p.dir, "pools.yml", save("# a\nmc:\n  listen: 127.0.0.1:22121\n  servers:\n  - 127.0.0.1:81:1 one\n  - 127.0.0.1:82:1 two\n"))
		if r, file := p.once(t, webService, webPool); r.code != exitOK || !strings.Contains(file, "gossip-lbsync") || !strings.Contains(file, " two") {
			t.Errorf("%s: got %+v\n%s", variant, r, file)
		}
	}
}
