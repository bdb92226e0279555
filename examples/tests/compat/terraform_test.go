package compat

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

var findTerraform = sync.OnceValues(func() ([]byte, error) {
	cmd := exec.Command(filepath.Join(tree.src, ".ci", "terraform"))
	cmd.Stderr = os.Stderr
	return cmd.Output()
})

const providerSource = "registry.terraform.io/gossip/gossip"

// terraform runs Terraform with the provider of a build, and without access to a registry.
func (b *build) terraform(t *testing.T, dir string, args ...string) result {
	t.Helper()
	return b.terraformWith(t, dir, nil, args...)
}

func (b *build) terraformWith(t *testing.T, dir string, env []string, args ...string) result {
	t.Helper()
	program, err := findTerraform()
	must(t, err)
	config := write(t, dir, "terraformrc", fmt.Sprintf(`provider_installation {
  dev_overrides { %q = %q }
  filesystem_mirror { path = %q }
}`, providerSource, b.bin, dir))
	env = append(env, "TF_CLI_CONFIG_FILE="+config, "CHECKPOINT_DISABLE=1", "TF_INPUT=0", "TF_CLI_ARGS=-no-color")
	return run(t, dir, env, strings.TrimSpace(string(program)), args...)
}

// workspace returns a directory with files of testdata, and a provider for this agent.
func (h *host) workspace(files ...string) string {
	dir := tempDir(h.t)
	write(h.t, dir, "provider.tf", fmt.Sprintf(`terraform {
  required_providers {
    gossip = { source = %q }
  }
}
provider "gossip" { address = %q }
`, providerSource, h.rpc()))
	for _, name := range files {
		write(h.t, dir, name, read(h.t, own("testdata", name)))
	}
	return dir
}

func storedTerraformState(t *testing.T, writer, reader *build) {
	l := written(t, writer, func() leftover {
		hosts := newCluster(t, peerMemory(writer), writer, writer)
		files := []string{"resources.tf"}
		if writer.since("0.2.0") {
			files = append(files, "entry.tf")
		}
		if writer.since("0.3.0") {
			files = append(files, "rollout.tf", "external.tf")
		}
		if writer.since("0.4.0") {
			files = append(files, "protected.tf")
		}
		dir := hosts[0].workspace(files...)
		write(t, dir, "terraform.tfvars.json", encode(t, object{"peer": hosts[1].bind(), "key": newKey()}))
		writer.terraform(t, dir, "apply", "-auto-approve").ok(t)
		if writer != tree {
			state := read(t, dir, "terraform.tfstate")
			for kind := range decode[struct{ ResourceSchemas object }](t, providerSchema(t, writer)).ResourceSchemas {
				if !strings.Contains(state+read(t, own("testdata", "cluster.tf"))+read(t, own("testdata", "shop.tf")), `"`+kind+`"`) {
					t.Errorf("testdata has no resource %s", kind)
				}
			}
		}
		return leftover{hosts: hosts, dir: dir}
	})

	hosts, dir := l.hosts, l.dir
	changeAll(reader, hosts...)
	reader.terraform(t, dir, "plan", "-detailed-exitcode").ok(t, "No changes")

	// The private state says which tags belong to the resource.
	reader.terraform(t, dir, "destroy", "-auto-approve", "-target=gossip_tags.this").ok(t)
	if members := hosts[0].cli("members", "-name=n1").ok(t, "svc:web"); strings.Contains(members, "release=") {
		t.Errorf("the tag of the destroyed resource remains: %s", members)
	}
}

// A join with require_all has its own workspace, because a second gossip_join of an agent plans a change.
func storedTerraformJoinAll(t *testing.T, writer, reader *build) {
	peer := func(hosts []*host) string { return "-var=peer=n2/" + hosts[1].bind() }
	l := written(t, writer, func() leftover {
		hosts := newCluster(t, nil, writer, writer)
		dir := hosts[0].workspace("join-all.tf")
		writer.terraform(t, dir, "apply", "-auto-approve", peer(hosts)).ok(t)
		return leftover{hosts: hosts, dir: dir}
	})

	changeAll(reader, l.hosts...)
	reader.terraform(t, l.dir, "plan", "-detailed-exitcode", peer(l.hosts)).ok(t, "No changes")
}

// Since 0.11.0, the provider refuses to create this state.
func storedTerraformDefaults(t *testing.T, writer, reader *build) {
	l := written(t, writer, func() leftover {
		hosts := newCluster(t, nil, writer, writer)
		dir := hosts[0].workspace("defaults.tf")
		write(t, dir, "terraform.tfvars.json", encode(t, object{"peers": []string{hosts[1].bind(), hosts[1].ip + ":1"}}))
		writer.terraform(t, dir, "apply", "-auto-approve").ok(t, "4 added")
		for _, h := range hosts {
			h.awaitEvents("v1\n")
		}
		return leftover{hosts: hosts, dir: dir}
	})

	changeAll(reader, l.hosts...)
	reader.terraform(t, l.dir, "plan", "-detailed-exitcode").ok(t, "No changes")
	reader.terraform(t, l.dir, "apply", "-auto-approve").ok(t, "0 added, 0 changed, 0 destroyed")
	for _, h := range l.hosts {
		same(t, "the events of "+h.name, "v1\n", read(t, h.dir, "events"))
	}
}

// Neither the invitation nor the founding may be repeated: each would make another cluster.
func storedTerraformCluster(t *testing.T, writer, reader *build) {
	invitation := func(b *build, dir string) string {
		return b.terraform(t, dir, "output", "-raw", "invitation").ok(t, "gossip")
	}
	l := written(t, writer, func() leftover {
		h := blankHost(t, "n1")
		dir := h.workspace("cluster.tf")
		write(t, dir, "terraform.tfvars.json", encode(t, object{"seed": h.bind()}))
		writer.terraform(t, dir, "apply", "-auto-approve", "-target=gossip_invitation.this").ok(t)
		h.settings["invitation_file"] = write(t, h.dir, "invitation", invitation(writer, dir))
		h.start(writer)
		writer.terraform(t, dir, "apply", "-auto-approve").ok(t, "founded = true")
		return leftover{hosts: []*host{h}, dir: dir}
	})

	h := l.hosts[0]
	before := read(t, h.dir, "invitation")
	h.start(reader)
	h.awaitReady()
	reader.terraform(t, l.dir, "plan", "-detailed-exitcode").ok(t, "No changes")
	reader.terraform(t, l.dir, "apply", "-auto-approve").ok(t, "founded = true")
	same(t, "the invitation", before, invitation(reader, l.dir))
}

func storedTerraformDeploy(t *testing.T, writer, reader *build) {
	l := written(t, writer, func() leftover {
		hosts := newCluster(t, nil, writer)
		addShop(hosts...)
		dir := hosts[0].workspace("shop.tf")
		writer.terraform(t, dir, "apply", "-auto-approve", "-var=release=v1").ok(t, "complete = true")
		return leftover{hosts: hosts, dir: dir}
	})

	h := l.hosts[0]
	h.start(reader)
	h.await("resolve -short shop.service", h.ip)
	reader.terraform(t, l.dir, "plan", "-detailed-exitcode", "-var=release=v1").ok(t, "No changes")
	reader.terraform(t, l.dir, "apply", "-auto-approve", "-var=release=v2").ok(t, "1 changed", "complete = true")
	same(t, "the installs", "v1\nv2\n", read(t, h.dir, "installs"))
}

// A change of cloud_init can replace machines.
func TestCloudInit(t *testing.T) {
	guard(t, "bootstrap", func(t *testing.T, b *build) surface {
		dir, s := tempDir(t), surface{}
		must(t, os.CopyFS(dir+"/module", os.DirFS(filepath.Join(b.src, "modules", "agent-bootstrap"))))
		must(t, os.CopyFS(dir+"/host", os.DirFS(filepath.Join(b.src, "modules", "host"))))
		for _, name := range []string{"bootstrap.tf", "bootstrap-invited.tf", "host.tf", "host-keys.tf", "host-smoke.tf"} {
			write(t, dir, name, read(t, own("testdata", name)))
		}
		write(t, dir, "custom_override.tf", `module "custom" { start_limit = true }`)
		if b == tree { // the upgrade step
			for _, name := range []string{"defaults", "custom", "invited", "invited_by_file"} {
				write(t, dir, name+"_users_override.tf", fmt.Sprintf("module %q { restrict_users = false }", name))
			}
		}
		b.terraform(t, dir, "get").ok(t)
		b.terraform(t, dir, "apply", "-auto-approve").ok(t)
		for name, output := range decode[map[string]struct{ Value object }](t, b.terraform(t, dir, "output", "-json").ok(t, "#cloud-config")) {
			for key, value := range output.Value {
				s[name+" "+key] = encode(t, value)
			}
		}
		return s
	})
}
