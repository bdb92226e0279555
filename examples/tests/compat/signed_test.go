package compat

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const installerState = "var/lib/gossip-install"

// signed returns the options of a deploy whose only file is a password.
func (h *installerHost) signed(password string) []string {
	must(h.t, os.MkdirAll(h.dir+"/files", 0o755))
	write(h.t, h.dir, "files/password", password)
	return []string{"-files=files", "-key-file=shop.deploy-key"}
}

// newKeys replaces the keys of testdata/root.
func (h *installerHost) newKeys(b *build) {
	for _, name := range []string{"shop.deploy-key", "shop.host-key"} {
		must(h.t, os.Remove(filepath.Join(h.dir, name)))
	}
	h.client(b, "service", "keygen", "shop").ok(h.t)
}

// failsWithLog deploys the release "bad", and expects the decrypted log of its install.
func (h *installerHost) failsWithLog(client *build, options []string) {
	h.t.Helper()
	if r := h.deploy(client, "bad", append(options, "-show-log")...); r.code != 1 || !strings.Contains(r.stdout+r.stderr, "no such release") {
		h.t.Errorf("want the error of the install from %v", r)
	}
}

// storedSignedReleases runs one build on the keys, the releases and the installer's files of the other.
func storedSignedReleases(t *testing.T, writer, reader *build) {
	requireSandbox(t)
	parallel(t, "compose", func(t *testing.T) {
		trySigned(t, writer, reader, "var/lib/shop", "-compose=/var/lib/shop/compose.yaml")
	})
	parallel(t, "dir", func(t *testing.T) {
		trySigned(t, writer, reader, "etc/shop", "-dir=/etc/shop -file-mode=640 -run=/var/lib/shop/install")
	})
}

func trySigned(t *testing.T, writer, reader *build, folder, options string) {
	setUp := strings.Fields("service init shop -format=json -port=19004 -key-file=shop.host-key " + options)
	h := written(t, writer, func() leftover {
		h := newInstallerHost(t, writer)
		must(t, os.MkdirAll(filepath.Join(h.dir, folder), 0o755))
		write(t, h.dir, folder+"/password", "of the host")
		h.newKeys(writer)
		h.cli(setUp...).ok(t, `"changed": true`)
		h.deploy(writer, "v1", h.signed("one")...).ok(t)
		h.deploy(writer, "v2", h.signed("two")...).ok(t)
		return leftover{installer: h}
	}).installer

	var installs []string
	has := func(password, newInstalls string) {
		t.Helper()
		same(t, "the password", password, read(t, h.dir, folder, "password"))
		installs = append(installs, strings.Fields(newInstalls)...)
		h.requireInstalls(strings.Join(installs, " "))
	}
	has("two", "v1 v2")
	before := h.files("etc", "var/lib")

	// Neither the change nor a repeated command restarts the application.
	h.change(reader)
	h.await("resolve -short shop.service", h.ip)
	h.cli(setUp...).ok(t, `"changed": false`, `"release": "v2"`)
	h.deploy(reader, "v2", h.signed("two")...).ok(t)
	same(t, "the files", before, h.files("etc", "var/lib"))
	if r := h.handle(reader, "v9"); r.code != 1 || !strings.Contains(r.stderr, "only signed releases") {
		t.Errorf("want the refusal of a tag from %v", r)
	}
	has("two", "")

	// The reader verifies and decrypts a stored release.
	h.cli("deploy", "shop", "-undo").ok(t)
	has("one", "v1")

	// A failed deploy returns to the stored files.
	h.failsWithLog(reader, h.signed("three"))
	has("one", "bad v1")

	// Only the journal has the original of the host.
	without := append(h.signed("four"), "-force")
	must(t, os.Rename(h.dir+"/files/password", h.dir+"/files/other"))
	h.deploy(reader, "v3", without...).ok(t)
	has("of the host", "v3")
}

// A host decrypts the files that a client of the other build has signed, and that client its log.
func TestMixedSignedDeploy(t *testing.T) {
	requireSandbox(t)
	bothWays(t, func(t *testing.T, client, installer *build) {
		h := newInstallerHost(t, installer)
		must(t, os.Mkdir(h.dir+"/etc/shop", 0o755))
		h.cli("service", "init", "shop", "-port=19004", "-dir=/etc/shop", "-run=/var/lib/shop/install", "-key-file=shop.host-key").ok(t)
		h.deploy(client, "v1", h.signed("one")...).ok(t)
		h.failsWithLog(client, h.signed("two"))
		same(t, "the password", "one", read(t, h.dir, "etc/shop/password"))
	})
}

// The log of a release with files can have its passwords, and a job keeps the output of the command.
func TestDecryptedLogStaysOutOfJobs(t *testing.T) {
	requireSandbox(t)
	t.Parallel()
	h := newInstallerHost(t, tree)
	const logLine = "no such release"
	expect := func(r result, shown bool) {
		t.Helper()
		out := r.stdout + r.stderr
		if r.code != 1 || strings.Contains(out, logLine) != shown || !strings.Contains(out, h.name+" failed") {
			t.Errorf("want the cause, and the log only if %t, from %v", shown, r)
		}
	}

	must(t, os.Mkdir(h.dir+"/etc/shop", 0o755))
	h.cli("service", "init", "shop", "-port=19004", "-dir=/etc/shop", "-run=/var/lib/shop/install", "-key-file=shop.host-key").ok(t)
	h.deploy(tree, "v1").ok(t)
	expect(h.deploy(tree, "bad"), true) // the host has had no files yet

	h.deploy(tree, "v1", h.signed("one")...).ok(t)
	files := h.signed("two")
	for _, format := range []string{"-format=text", "-format=json"} {
		r := h.deploy(tree, "bad", append(files, format)...)
		expect(r, false)
		if !strings.Contains(r.stdout+r.stderr, installerState+"/shop.") {
			t.Errorf("want the path of the log from %v", r)
		}
	}
	expect(h.deploy(tree, "bad", append(files, "-show-log")...), true)
	expect(h.deploy(tree, "bad", append(files, "-show-log", "-format=json")...), true)
}

// The ID of the files is in the state. With another one, an upgrade of the provider would deploy.
func storedTerraformSignedRelease(t *testing.T, writer, reader *build) {
	requireSandbox(t)
	l := written(t, writer, func() leftover {
		h := newInstallerHost(t, writer)
		must(t, os.Mkdir(h.dir+"/etc/shop", 0o755))
		h.cli("service", "init", "shop", "-port=19004", "-dir=/etc/shop", "-run=/var/lib/shop/install", "-key-file=shop.host-key").ok(t)
		dir := h.workspace("files.tf")
		write(t, dir, "terraform.tfvars.json", encode(t, object{"dir": h.dir + "/files", "key": h.dir + "/shop.deploy-key"}))
		h.signed("one")
		writer.terraform(t, dir, "apply", "-auto-approve").ok(t)
		return leftover{installer: h, dir: dir}
	})

	h := l.installer
	h.change(reader)
	h.await("resolve -short shop.service", h.ip)
	reader.terraform(t, l.dir, "plan", "-detailed-exitcode").ok(t, "No changes")
	h.signed("two")
	reader.terraform(t, l.dir, "apply", "-auto-approve").ok(t, "1 changed")
	same(t, "the password", "two", read(t, h.dir, "etc/shop/password"))
}

// addSigned adds the answers about a signed release that has failed, and the fields of the
// installer's files. The installer would silently ignore a field that has got another name.
func (s surface) addSigned(h *installerHost) {
	t := h.t
	failed := h.deploy(h.build, "bad", append(h.signed("2"), "-format=json")...).stdout
	s.addValue("(deploy -files shop bad)", decode[object](t, failed))
	s.addValue("(deploy shop) as JSON", decode[object](t, h.cli("deploy", "shop", "-format=json").ok(t, "accepts", "observed")))
	id := decode[struct{ Rollout struct{ ID string } }](t, failed).Rollout.ID
	s.addAnswer(h.host, "x-gossip-deploy-log", object{"Service": "shop", "ID": id, "Host": h.name})
	for _, extension := range []string{"json", "details", "signed", "journal", "download", "failure", "project"} {
		s.addValue("(shop."+extension+")", decode[object](t, read(t, h.dir, installerState, "shop."+extension)))
	}
	s["(shop.keys)"] = exactText + read(t, h.dir, installerState, "shop.keys")
}
