package provider

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// This runs the script of the module host on a system with dnf. Its programs only record their
// arguments. The journeys run the real ones, on Debian.
func TestHostScript(t *testing.T) {
	t.Parallel()
	const (
		text = "it's \"$(id)\" `id` * \\ ${HOME}; #"
		url  = "https://files.example.com/a.rpm?b='$c'&d=[e]"
	)
	w := module(t, "host")
	variables, err := json.Marshal(map[string]any{
		"invitation": "gossip1-abc",
		"downloads":  map[string]string{url: fmt.Sprintf("%X", sha256.Sum256([]byte("package")))},
		"packages":   []string{"haproxy"},
		"commands":   [][]string{{"download", text + "\n", ""}},
		"join":       map[string]any{"node": text, "dns": true},
		"services": map[string]any{
			"web":  map[string]any{"port": 80, "check": "https://a.example/" + text, "run": "/" + text},
			"wiki": map[string]any{"worker": true, "compose": "/a"},
			"www":  map[string]any{"port": 83, "dir": "/b", "unit": "nginx", "file_mode": 644, "key_file": "/k"},
		},
		"key_commands": map[string][]string{"wiki": {"vault", text}},
		"balancers": map[string]any{"web": map[string]any{
			"type": "nginx", "listen": "[::1]:81", "host": "a.example", "cert": "/`id`;*", "trusted_proxy": []string{"::1", "10.0.0.0/8"},
		}},
		"balancer_timeout": 0,
	})
	if err != nil {
		t.Fatal(err)
	}
	w.Write(t, "terraform.tfvars.json", string(variables))
	w.Write(t, "script.tf", `output "script" { value = local.script }`)
	w.Run(t, "apply", "-auto-approve")
	script := w.Run(t, "output", "-raw", "script")
	steps := []string{
		"dnf|-y|install|haproxy|DIR/1-a.rpm|",
		"download|" + text + "\n||",
		"gossip|join|-no-wait|-dns=true|-node=" + text + "|@DIR/invitation|",
		"gossip|service|init|web|-no-wait|-check=https://a.example/" + text + "|-port=80|-run=/" + text + "|",
		"vault|" + text + "|",
		"SECRET>gossip|service|init|wiki|-no-wait|-compose=/a|-worker=true|-key-file=-|",
		"gossip|service|init|www|-no-wait|-dir=/b|-file-mode=644|-key-file=/k|-port=83|-unit=nginx|",
		"gossip-lbsync|init|nginx|-service=web|-cert=/`id`;*|-host=a.example|-listen=[::1]:81|-trusted-proxy=::1|-trusted-proxy=10.0.0.0/8|",
	}

	bin := t.TempDir()
	for _, name := range []string{"date", "env", "rm", "sha256sum"} {
		path, err := exec.LookPath(name)
		if err != nil {
			t.Skip(err)
		}
		if err := os.Symlink(path, filepath.Join(bin, name)); err != nil {
			t.Fatal(err)
		}
	}
	const record = `printf '%s|' "${0##*/}" "$@" >>calls; [ "${0##*/}" != "$FAILS" ]`
	for name, code := range map[string]string{
		"curl": `while [ "$1" != -o ]; do shift; done; [ "$3" != "$URL" ] || printf "$CONTENT" >"$2"`,
		"dnf":  record, "download": record, "gossip-lbsync": record,
		"gossip": `read -r input && printf '%s>' "$input" >>calls; ` + record,
		"vault":  `echo "$KEY"; echo "$KEY" >&2; ` + record,
	} {
		if err := os.WriteFile(filepath.Join(bin, name), []byte("#!/bin/sh\n"+code+"\n"), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	for change, ran := range map[string]int{
		"FAILS=": 8, "CONTENT=other": 0, "FAILS=dnf": 1, "FAILS=download": 2, "FAILS=gossip": 3, "FAILS=gossip-lbsync": 8,
		"FAILS=vault": 5, "KEY=": 5,
	} {
		home, dir := t.TempDir(), t.TempDir()
		cmd := exec.CommandContext(t.Context(), "sh", "-c", strings.ReplaceAll(script, "/root/gossip-host", dir))
		cmd.Dir, cmd.Env = home, []string{"PATH=" + bin, "URL=" + url, "CONTENT=package", "KEY=SECRET", change}
		out, failure := cmd.CombinedOutput()
		calls, _ := os.ReadFile(filepath.Join(home, "calls")) // missing if no step has run
		if got, want := strings.ReplaceAll(string(calls), dir, "DIR"), strings.Join(steps[:ran], ""); got != want {
			t.Errorf("%s: got the calls\n%s\nwant\n%s\n%s", change, got, want, out)
		}
		if strings.Contains(string(out), "SECRET") {
			t.Errorf("%s: the script has printed the key:\n%s", change, out)
		}
		_, gone := os.Stat(dir)
		if fails := change != "FAILS="; (failure != nil) != fails || (gone == nil) != fails || strings.Contains(string(out), "has failed") != fails {
			t.Errorf("%s: the script ends with %v, its folder with %v:\n%s", change, failure, gone, out)
		}
	}
}
