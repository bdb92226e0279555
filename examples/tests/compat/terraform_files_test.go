//go:build long

package compat

import (
	"os"
	"strings"
	"testing"
)

// TestTerraformFiles is in this package because only its hosts have the real installer without systemd.
func TestTerraformFiles(t *testing.T) {
	requireSandbox(t)
	t.Parallel()
	h := newInstallerHost(t, tree)
	dir := h.workspace("files.tf")
	tree.run(t, dir, gossip, "service", "keygen", "shop").ok(t)
	key := strings.TrimSpace(read(t, dir, "shop.deploy-key"))
	must(t, os.Mkdir(h.dir+"/etc/shop", 0o755))
	h.cli("service", "init", "shop", "-port=19004", "-dir=/etc/shop", "-run=/var/lib/shop/install", "-key-file", dir+"/shop.host-key").ok(t)

	// The command must fail if the first text begins with "Error".
	expect := func(command string, texts ...string) {
		t.Helper()
		r := tree.terraformWith(t, dir, []string{"TF_LOG=trace", "TF_LOG_PATH=log"}, strings.Fields(command)...)
		out := strings.Join(strings.Fields(r.stdout+r.stderr), " ")
		for _, want := range texts {
			if !strings.Contains(out, want) || (r.code != 0) != strings.HasPrefix(texts[0], "Error") {
				t.Fatalf("want %q from %v", want, r)
			}
		}
		state, _ := os.ReadFile(dir + "/terraform.tfstate") // missing before the first apply
		for name, text := range map[string]string{"output": out, "state": string(state), "log": read(t, dir, "log")} {
			for _, secret := range []string{"secret-", key[len(key)-40:], "no such release"} {
				if strings.Contains(text, secret) {
					t.Fatalf("%s: the %s has %q", command, name, secret)
				}
			}
		}
		write(t, dir, "log", "")
	}
	has := func(password, installs string) {
		t.Helper()
		same(t, "the password", password, read(t, h.dir, "etc/shop/password"))
		h.requireInstalls(installs)
		write(t, h.dir, "run/installs", "")
	}
	const apply = "apply -auto-approve"

	expect("plan -var=key=", "Error: The deploy is not valid", "both `files_dir` and `key_file`")
	write(t, dir, "key.tfvars", `key = "`+key+`"`)
	expect("plan -var-file=key.tfvars", "Error: The deploy is not valid", "take paths")
	expect("plan -var=key=shop.host-key", "Error: The files cannot be deployed", "this is a host key")
	expect(apply, "Error: The files cannot be deployed", "not known yet", "files_id = (known after apply)")

	expect(apply+" -var=password=1", "2 added")
	has("secret-1", "v1")
	expect(apply+" -var=password=2", "1 changed")
	has("secret-2", "v1")
	write(t, dir, "deploy/password", "secret-3")
	expect(apply, "1 changed", `~ files_id = "`)
	has("secret-3", "v1")
	expect("plan -detailed-exitcode", "No changes")

	write(t, dir, "deploy/password", "secret-4")
	expect("plan -out=plan", "1 to change")
	expect("show -json plan", "files_id")
	write(t, dir, "deploy/password", "secret-5")
	expect("apply plan", "Error: Provider produced inconsistent final plan", "files_id")
	expect(apply+" -var=dir= -var=key=", "Error: The deploy has not succeeded", "keep v1 with its files")
	expect(apply+" -var=dir= -var=key= -var=release=v2", "Error: The deploy has not succeeded", "only signed releases")
	has("secret-3", "")
	expect(apply+" -var=release=bad", "Error: The deploy has not succeeded", `gossip deploy shop bad -files "deploy" -key-file "shop.deploy-key"`)
	has("secret-3", "bad v1")

	h.deploy(tree, "v1", "-files", dir+"/deploy", "-key-file", dir+"/shop.deploy-key").ok(t)
	has("secret-5", "v1")
	write(t, dir, "deploy/password", "secret-3")
	expect(apply, "1 changed", `~ files_id = "`)
	has("secret-3", "v1")
	write(t, h.dir, "etc/shop/password", "edited")
	h.deploy(tree, "-restart").ok(t)
	has("secret-3", "v1")

	expect("destroy -auto-approve", "1 destroyed")
	expect("import gossip_deploy.shop shop", "Import successful")
	expect(apply, "0 added, 1 changed") // only the paths and options
	expect("plan -detailed-exitcode", "No changes")
	has("secret-3", "")

	// The plan and the command warn of a script from Windows, but only until it is deployed.
	write(t, dir, "deploy/start", "#!/bin/sh\r\n")
	must(t, os.Chmod(dir+"/deploy/start", 0o644))
	const warning = "scripts are not executable: start;"
	expect("plan", warning, "CRLF")
	for _, warns := range []bool{true, false} {
		r := h.deploy(tree, "v1", "-format=json", "-files", dir+"/deploy", "-key-file", dir+"/shop.deploy-key")
		if r.code != 0 || strings.Contains(r.stderr, warning) != warns || strings.Contains(r.stdout, warning) {
			t.Fatalf("want a warning on standard error: %v; got %v", warns, r)
		}
	}
	if r := tree.terraformWith(t, dir, nil, "plan", "-detailed-exitcode"); r.code != 0 || strings.Contains(r.stdout, "Scripts of") {
		t.Fatalf("want no change and no warning, got %v", r)
	}
}
