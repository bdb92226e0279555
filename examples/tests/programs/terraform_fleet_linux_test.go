//go:build long

package programs_test

import (
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gossip/gossip/examples/internal/load"
)

const fleetPage = "docs/reference/terraform/fleet.md"

// TestTerraformFleet follows the page of examples/terraform-fleet, under requests through HAProxy.
func TestTerraformFleet(t *testing.T) {
	t.Parallel()
	for _, program := range []string{"terraform", "tofu"} {
		t.Run(program, func(t *testing.T) {
			t.Parallel()
			if os.Getenv("GOSSIP_TEST_FLEET_USER") == "" {
				rerunAsFleetUser(t, findTerraform(t, program))
				return
			}

			f := &fleetExample{T: t}
			f.create()
			f.underRequests(f.change, f.bootTooLate, f.neverBoot, f.replaceWithoutGate)
			f.destroy()
			f.checkPage()
		})
	}
}

// findTerraform also looks where .ci/deps installs terraform and tofu.
func findTerraform(t *testing.T, program string) string {
	t.Helper()
	return need(t, program, filepath.Join(must(os.UserCacheDir())(t), "gossip", program, "bin", program))
}

// rerunAsFleetUser runs this test again without root, in a copy of the example. It gets a network
// of its own, because the example has fixed ports.
func rerunAsFleetUser(t *testing.T, terraform string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 15*time.Minute)
	defer cancel()
	enter := unprivileged(ctx, t, need(t, "ip")+" link set lo up")
	home := newUserHome(t)
	clone := filepath.Join(home, "my clone")
	fill := exec.CommandContext(ctx, "sh", "-euc", `
		mkdir -p "$2/examples/tests/programs" "$2/examples/terraform-fleet"
		cp -f "$3" "$1/bin/terraform"
		cp "$4" "$1/bin/programs.test"
		install -D "../$5" "$2/$5"
		cd terraform-fleet
		cp -R cloud edge image *.tf "$2/examples/terraform-fleet"`,
		"sh", home, clone, terraform, must(os.Executable())(t), fleetPage)
	if out, err := fill.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	if os.Getuid() == 0 {
		must(exec.CommandContext(ctx, "chown", "-hR", nobodyID, home).Output())(t)
	}

	test := exec.CommandContext(ctx, "unshare", append(enter, "env", "-i", "HOME="+home, "PATH="+home+"/bin:/usr/bin:/bin",
		"GOSSIP_TEST_FLEET_USER=1", "GOSSIP_BIN="+clone+"/bin", "CHECKPOINT_DISABLE=1", "TF_CLI_ARGS=-no-color",
		"programs.test", "-test.v", "-test.run=^"+t.Name()+"$")...)
	test.Dir = filepath.Join(clone, "examples", "tests", "programs")
	out, err := test.CombinedOutput()
	t.Logf("%s", out)
	if err != nil || !strings.Contains(string(out), "--- PASS: "+t.Name()) {
		t.Errorf("the test has not passed without root: %v", err)
	}
}

// fleetExample is a running copy of examples/terraform-fleet.
type fleetExample struct {
	*testing.T
	machines map[string]string // addresses by name, after the last apply that succeeded
	executed []string          // commands

	// One load sends all requests. With a second one at the same rate, HAProxy's turns could give each
	// load its own machine.
	mu      sync.Mutex
	servers []string // that have answered
}

// takeServers returns the machine of each answer since the last call.
func (f *fleetExample) takeServers() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	servers := f.servers
	f.servers = nil
	return servers
}

// fleetResult is what an apply must achieve.
type fleetResult struct {
	machines, created int
	serves            string // the response of each machine, after its name
}

func (f *fleetExample) create() {
	f.Cleanup(func() {
		if f.Failed() {
			out, _ := exec.Command("sh", "-c", "cd terraform-fleet; tail -n 20 run/api.log run/*/log; ./cloud stop").CombinedOutput()
			f.Logf("%s", out)
		}
	})
	f.run("./cloud start")
	f.run("../../bin/terraform-provider-gossip install")
	f.run("terraform init")
	f.apply("", fleetResult{machines: 3, created: 3, serves: "v1 on blue"})
	f.run("curl -fs http://127.0.0.1:18180")
}

func (f *fleetExample) change() {
	f.applyWhileBusy("-var release=v0", fleetResult{machines: 3, serves: "v0 on blue"})
	f.apply("-var machines=5", fleetResult{machines: 5, created: 2, serves: "v1 on blue"})
	f.applyWhileBusy("-var machines=5 -var release=v2", fleetResult{machines: 5, serves: "v2 on blue"})
	f.apply("-var machines=5 -var release=v2 -replace='terraform_data.machine[1]'",
		fleetResult{machines: 5, created: 1, serves: "v2 on blue"})
	f.apply("-var machines=5 -var release=v2 -var image=green", fleetResult{machines: 5, created: 5, serves: "v2 on green"})
	f.apply("-var release=v2 -var image=green", fleetResult{machines: 3, serves: "v2 on green"})
}

// bootTooLate replaces all machines in two applies. The second, too, must keep the old machines
// until the new ones serve.
func (f *fleetExample) bootTooLate() {
	const options = "-var release=v2 -var image=red"
	f.applyStuck(options, 3)
	f.checkMachines("v2 on green")
	f.run("rm run/stuck")
	f.apply(options, fleetResult{machines: 3, created: 3, serves: "v2 on red"})
}

// neverBoot adds a machine that dies during its boot. The same applies change the release.
func (f *fleetExample) neverBoot() {
	const options = "-var machines=4 -var release=v3 -var image=red"
	stuck := f.applyStuck(options, 1)
	f.checkMachines("v2 on red")
	f.run("rm run/" + stuck[0] + "/on run/stuck")
	f.apply(options+" -replace='terraform_data.machine[3]'", fleetResult{machines: 4, created: 1, serves: "v3 on red"})
}

// replaceWithoutGate lets the last block of the page do the job of the gate.
func (f *fleetExample) replaceWithoutGate() {
	blocks := pageBlocks(f.T, fleetPage, "hcl")
	if err := os.WriteFile("terraform-fleet/serving.tf", []byte(blocks[len(blocks)-1]), 0o644); err != nil {
		f.Fatal(err)
	}
	f.run(`printf 'resource "gossip_event" "deploy" {\ngate = null\nwait = { timeout = "0s" }\n}\n' >override.tf`)

	// The new machines must take so long that only that block keeps the old ones alive.
	f.run("sed -i '1a sleep 6' image/install-release")
	f.apply("-var release=v3", fleetResult{machines: 3, created: 3, serves: "v3 on blue"})
}

func (f *fleetExample) destroy() {
	f.run("terraform destroy")
	f.run("terraform plan -destroy -detailed-exitcode")
	f.machines = nil
	f.checkMachines("")

	f.run("./cloud stop")
	if left := f.run(`ps -eo comm= | sed -n '/gossip/p; /haproxy/p; /boot/p'`); left != "" {
		f.Errorf("these programs still run:\n%s", left)
	}
}

// apply checks the result at once: a plan that ends too early must fail the test.
func (f *fleetExample) apply(options string, want fleetResult) {
	f.Helper()
	command := strings.TrimSpace("terraform apply " + options)
	f.Log(time.Now().Format("15:04:05.000"), command)
	if out := f.run(command); strings.Contains(out, "Warning:") {
		f.Errorf("the apply warns:\n%s", out)
	}

	before := f.machines
	f.machines = nil
	if err := json.Unmarshal([]byte(f.run("terraform output -json machines")), &f.machines); err != nil {
		f.Fatal(err)
	}
	created := 0
	for name := range f.machines {
		if before[name] == "" {
			created++
		}
	}
	if len(f.machines) != want.machines || created != want.created {
		f.Fatalf("the machines were %v, and are %v; want %+v", before, f.machines, want)
	}
	f.checkMachines(want.serves)

	variables, _, _ := strings.Cut(options, " -replace")
	f.run("terraform plan -detailed-exitcode " + variables)
}

// applyWhileBusy takes the machines to be 40% busy. So none may get over 2.5 times its share of any
// twenty requests in a row.
func (f *fleetExample) applyWhileBusy(options string, want fleetResult) {
	f.Helper()
	f.takeServers()
	f.apply(options, want)
	servers := f.takeServers()
	if len(servers) == 0 {
		f.Fatal("no request was answered during the apply")
	}

	const window = 20
	capacity := window * 5 / (2 * want.machines)
	for part := range slices.Chunk(servers, window) {
		counts := map[string]int{}
		for _, name := range part {
			counts[name]++
		}
		if slices.Max(slices.Collect(maps.Values(counts))) > capacity {
			f.Fatalf("a machine would be overloaded by these requests: %v", counts)
		}
	}
}

// applyStuck applies while no machine can boot. It returns the new machines, which the error must name.
func (f *fleetExample) applyStuck(options string, created int) (stuck []string) {
	f.Helper()
	f.run("touch run/stuck")
	_, failure, _ := strings.Cut(f.run("! terraform apply -var boot_timeout=5s "+options), "Error:")
	f.Log(failure)

	for _, file := range must(filepath.Glob("terraform-fleet/run/web-*/on"))(f.T) {
		name := filepath.Base(filepath.Dir(file))
		isNew := f.machines[name] == ""
		if isNew {
			stuck = append(stuck, name)
		}
		if strings.Contains(failure, name) != isNew {
			f.Errorf("the error must name exactly the new machines, but is wrong about %s", name)
		}
	}
	if len(stuck) != created {
		f.Fatalf("the new machines are %v, want %d", stuck, created)
	}
	return stuck
}

// checkMachines compares DNS and the response of each machine with the plan.
func (f *fleetExample) checkMachines(serves string) {
	f.Helper()
	listed := strings.Fields(f.run("dig @127.0.0.1 -p 18610 +short web.service.gossip"))
	slices.Sort(listed)
	if !slices.Equal(listed, slices.Sorted(maps.Values(f.machines))) {
		f.Errorf("DNS lists %v, but the plan has %v", listed, f.machines)
	}

	for name, address := range f.machines {
		r := f.get(address + ":18181")
		if r.Err != nil || r.Body != name+" runs "+serves {
			f.Errorf("%s answers %q (%v), want %q", name, r.Body, r.Err, serves)
		}
		if repeated := f.run("uniq -d run/" + name + "/installs.log"); repeated != "" {
			f.Errorf("%s has installed a release that it already had: %s", name, repeated)
		}
	}
}

// checkPage checks that the commands of the page were executed, and that it quotes the example.
func (f *fleetExample) checkPage() {
	if plan := pageBlocks(f.T, fleetPage, "hcl")[0]; !strings.Contains(f.run("cat main.tf"), plan) {
		f.Errorf("%s shows this, but main.tf does not have it:\n%s", fleetPage, plan)
	}

	handler := f.run("cat image/deploy")
	for _, block := range pageBlocks(f.T, fleetPage, "sh") {
		if block == handler {
			continue
		}
		for line := range strings.Lines(block) {
			command, _, _ := strings.Cut(line, " #")
			if !slices.Contains(f.executed, strings.TrimSpace(command)) {
				f.Errorf("%s shows %q, which was not executed", fleetPage, line)
			}
		}
	}
}

// underRequests runs steps during which no request through HAProxy may fail.
func (f *fleetExample) underRequests(steps ...func()) {
	requests := load.New(f.Context())
	requests.AtRate(20, 20, func(int) {
		result := f.get("127.0.0.1:18180")
		requests.Record("HAProxy", result)
		name, _, _ := strings.Cut(result.Body, " ")
		f.mu.Lock()
		defer f.mu.Unlock()
		f.servers = append(f.servers, name)
	})
	defer func() {
		summary := requests.Stop()
		f.Logf("%d requests", summary.Requests)
		if err := summary.Err(); err != nil {
			f.Error(err)
		}
	}()

	for _, step := range steps {
		step()
	}
}

// get uses a new connection, because Go repeats a request that fails on a reused one.
func (f *fleetExample) get(address string) load.Result {
	client := &http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
	return load.Request{URL: "http://" + address}.Send(f.Context(), client)
}

// run runs a command that must succeed, and confirms Terraform's question.
func (f *fleetExample) run(command string) string {
	f.Helper()
	f.executed = append(f.executed, command)
	shell := exec.CommandContext(f.Context(), "sh", "-c", command)
	shell.Dir = "terraform-fleet"
	shell.Stdin = strings.NewReader("yes\n")
	out, err := shell.CombinedOutput()
	if err != nil {
		f.Fatalf("%s: %v\n%s", command, err, out)
	}
	return string(out)
}
