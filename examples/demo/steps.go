package main

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/agenttest/loopback"
	"github.com/gossip/gossip/examples/internal/harness"
)

//go:embed main.tf
var terraformConfig string

// handlerScript handles the event deploy on all members.
const handlerScript = `echo "  $GOSSIP_SELF_NAME handles $GOSSIP_USER_EVENT $(cat)" >>%s
`

const webName = "web.service.gossip"

// stepTimeout is the maximum duration of a step that takes seconds.
const stepTimeout = 30 * time.Second

// cluster starts two members, and a third agent that Terraform joins later.
func (d *demo) cluster(ctx context.Context) error {
	d.title("Two hosts for web servers and a database, each with an agent")
	handler, err := d.Write("handler", fmt.Sprintf(handlerScript, d.Path("handled")))
	if err != nil {
		return err
	}
	install, err := d.Write("install", fmt.Sprintf(installScript, d.Dir))
	if err != nil {
		return err
	}

	for i, name := range []string{"web-1", "web-2", "db-1"} {
		host := harness.Loopback(i + 1)
		role, _, _ := strings.Cut(name, "-")
		args := []string{"-event-handler=user:deploy=sh " + handler, "-tag=role=" + role}
		if role == "web" {
			args = append(args, "-event-handler=entry:"+releaseKey+"=sh "+install)
		}
		if name == "web-2" {
			args = append(args, "-tag=zone=west", "-join="+d.Agents["web-1"].Gossip)
		}

		ready, cancel := context.WithTimeout(ctx, stepTimeout)
		defer cancel()
		a, err := d.StartAgent(ready, harness.AgentConfig{Name: name, Host: host, Args: args})
		if err != nil {
			return err
		}
		d.Agents[name] = a
		d.background(a.Process)
	}

	if err := d.Agents["web-1"].Sees(ctx, "web-2", "alive"); err != nil {
		return err
	}
	_, err = d.members(ctx)
	return err
}

// services starts a web server on two members, and registers it with a health check.
func (d *demo) services(ctx context.Context) error {
	d.title("The web servers become a service with health checks")
	for _, name := range []string{"web-1", "web-2"} {
		a := d.Agents[name]
		addr, err := loopback.FreeAddr(harness.Host(a.RPC))
		if err != nil {
			return err
		}
		d.servers[name] = &webServer{addr: addr}
		if err := d.startWebServer(name); err != nil {
			return err
		}

		_, err = d.show(ctx, "gossip", "service", "register", "-rpc-addr="+a.RPC, "-name=web",
			fmt.Sprintf("-port=%d", harness.Port(addr)), "-check-http=http://"+addr+"/", "-interval=1s")
		if err != nil {
			return err
		}
	}

	err := harness.Eventually(ctx, func() error {
		list, err := d.Agents["web-1"].Must(ctx, "service", "ls", "-all")
		if err == nil && strings.Count(list, "passing") != len(d.servers) {
			err = fmt.Errorf("not all services are healthy yet: %s", list)
		}
		return err
	})
	if err != nil {
		return err
	}
	_, err = d.show(ctx, "gossip", "service", "ls", "-all", "-rpc-addr="+d.Agents["web-1"].RPC)
	return err
}

// startWebServer starts the web server of a member.
func (d *demo) startWebServer(name string) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	p := d.servers[name]
	p.Process, err = d.Start(name+"-page", self, "serve", p.addr, name)
	return err
}

// waitForDNS waits until DNS returns exactly these members.
func (d *demo) waitForDNS(ctx context.Context, names ...string) error {
	return harness.Eventually(ctx, func() error {
		program, args := resolveCommand(d.Agents["web-1"].DNS, webName, "SRV")
		r, err := d.Run(ctx, nil, program, args...)
		if err != nil {
			return err
		}

		for _, name := range []string{"web-1", "web-2"} {
			if strings.Contains(r.Stdout, name) != slices.Contains(names, name) {
				return fmt.Errorf("DNS answers %q, want %v", r.Stdout, names)
			}
		}
		return nil
	})
}

// members shows the members of web-1.
func (d *demo) members(ctx context.Context) (string, error) {
	return d.show(ctx, "gossip", "members", "-rpc-addr="+d.Agents["web-1"].RPC)
}

// dns resolves the service web.
func (d *demo) dns(ctx context.Context) error {
	d.title("Every agent answers DNS")
	if _, err := exec.LookPath("dig"); err != nil {
		d.skip("dig is not on the PATH; asking with gossip resolve")
	}
	for _, kind := range []string{"A", "SRV"} {
		if err := d.resolve(ctx, d.Agents["web-1"].DNS, webName, kind); err != nil {
			return err
		}
	}
	d.Say("Tags are names, too. Only web-2 has the tag zone=west:")
	return d.resolve(ctx, d.Agents["web-1"].DNS, "west.zone."+webName, "SRV")
}

// resolve asks the DNS server at the address dns, and prints the command and the answer.
func (d *demo) resolve(ctx context.Context, dns, name, kind string) error {
	program, args := resolveCommand(dns, name, kind)
	_, err := d.show(ctx, program, args...)
	return err
}

// resolveCommand returns the command that resolves a name: dig, or gossip resolve if dig is
// missing.
func resolveCommand(dns, name, kind string) (program string, args []string) {
	dig, err := exec.LookPath("dig")
	if err != nil {
		return "gossip", []string{"resolve", "-dns-addr=" + dns, name, kind}
	}
	return dig, []string{"@" + harness.Host(dns), "-p", fmt.Sprint(harness.Port(dns)), "+noall", "+answer", name, kind}
}

// balance starts an HAProxy in front of the web servers. Without HAProxy, the step is skipped.
func (d *demo) balance(ctx context.Context) error {
	d.title("HAProxy in front, kept in sync by gossip-lbsync")
	ready, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	b, err := d.StartRuntimeBalancer(ready, d.Agents["web-1"])
	if errors.Is(err, harness.ErrNoHAProxy) {
		d.skip(err.Error())
		return nil
	}
	if err != nil {
		return err
	}

	d.balancer = b
	d.background(b.HAProxy)
	d.background(b.Sync)
	if err := d.waitForBalancer(ready, "web-1", "web-2"); err != nil {
		return err
	}

	backend, err := os.ReadFile(b.Backend)
	if err != nil {
		return err
	}
	d.Say("$ cat %s\n%s", b.Backend, strings.TrimSpace(string(backend)))
	return d.curl(ctx, 4)
}

// curl requests the page of HAProxy several times. If curl is not installed, the demo sends the
// requests itself.
func (d *demo) curl(ctx context.Context, times int) error {
	url := "http://" + d.balancer.Addr + "/"
	program, err := exec.LookPath("curl")
	if err != nil {
		return d.getWithoutCurl(ctx, url, times)
	}

	for range times {
		d.command(program, url)
		r, err := d.Run(ctx, []string{"no_proxy=*"}, program, url)
		if err != nil {
			return err
		}
		if r.Code != 0 {
			return fmt.Errorf("curl ended with exit code %d: %s", r.Code, harness.LastLines(r.Stderr, 1))
		}
		d.Say("%s", strings.TrimSpace(r.Stdout))
	}
	return nil
}

// getWithoutCurl requests the page of HAProxy several times, and prints url and each answer.
func (d *demo) getWithoutCurl(ctx context.Context, url string, times int) error {
	for range times {
		d.Say("GET %s", url)
		body, err := harness.Get(ctx, d.balancer.Addr)
		if err != nil {
			return err
		}
		d.Say("%s", body)
	}
	return nil
}

// waitForBalancer waits until HAProxy sends requests to exactly these members.
func (d *demo) waitForBalancer(ctx context.Context, want ...string) error {
	var answers []string
	for _, name := range want {
		answers = append(answers, "hello from "+name)
	}
	return harness.Answers(ctx, d.balancer.Addr, answers...)
}

// event fires an event that the handlers of all members handle.
func (d *demo) event(ctx context.Context) error {
	d.title("An event reaches every member, and its handlers run")
	script, err := os.ReadFile(d.Path("handler"))
	if err != nil {
		return err
	}
	d.Say("$ cat %s\n%s", d.Path("handler"), strings.TrimSpace(string(script)))
	if _, err := d.show(ctx, "gossip", "event", "-rpc-addr="+d.Agents["web-1"].RPC, "-wait", "deploy", "v41"); err != nil {
		return err
	}
	return d.waitForHandlers(ctx, "v41", "web-1", "web-2")
}

// waitForHandlers waits until the handlers of these members have run, and shows their output.
func (d *demo) waitForHandlers(ctx context.Context, payload string, members ...string) error {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	return harness.Eventually(ctx, func() error {
		b, err := os.ReadFile(d.Path("handled"))
		if err != nil {
			return err
		}

		var lines []string
		for line := range strings.Lines(string(b)) {
			if strings.Contains(line, payload) {
				lines = append(lines, strings.TrimRight(line, "\n"))
			}
		}
		for _, m := range members {
			if !slices.ContainsFunc(lines, func(l string) bool { return strings.Contains(l, m+" handles") }) {
				return fmt.Errorf("the handler of %s has not run", m)
			}
		}

		slices.Sort(lines)
		d.Say("%s", strings.Join(lines, "\n"))
		return nil
	})
}

// terraform joins the third agent and fires an event, through Terraform. If Terraform is missing,
// gossip commands do the same.
func (d *demo) terraform(ctx context.Context) error {
	d.title("Terraform joins db-1 and announces a release")
	db := d.Agents["db-1"]
	web := d.Agents["web-1"]
	tf, err := d.Terraform(terraformConfig)
	switch {
	case errors.Is(err, harness.ErrNoTerraform):
		d.skip(err.Error() + "; joining with gossip join")
		if _, err := d.show(ctx, "gossip", "join", "-rpc-addr="+db.RPC, web.Gossip); err != nil {
			return err
		}
		if _, err := d.show(ctx, "gossip", "event", "-rpc-addr="+db.RPC, "-wait", "deploy", "v42"); err != nil {
			return err
		}
	case err != nil:
		return err
	default:
		if err := d.apply(ctx, tf); err != nil {
			return err
		}
	}

	if err := d.waitForHandlers(ctx, "v42", "db-1", "web-1", "web-2"); err != nil {
		return err
	}
	if err := web.Sees(ctx, "db-1", "alive"); err != nil {
		return err
	}
	_, err = d.members(ctx)
	return err
}

// apply applies the configuration, and shows its resources and the result.
func (d *demo) apply(ctx context.Context, tf *harness.Terraform) error {
	_, resources, _ := strings.Cut(terraformConfig, "resource ")
	d.Say("%s\n", strings.TrimSpace("resource "+resources))
	d.command(tf.Name(), "init")
	if _, err := tf.Must(ctx, "init"); err != nil {
		return err
	}

	args := []string{
		"apply", "-auto-approve",
		"-var=agent=" + d.Agents["db-1"].RPC,
		"-var=peer=" + d.Agents["web-1"].Gossip,
		"-var=release=v42",
	}
	d.command(tf.Name(), args...)
	out, err := tf.Must(ctx, args...)
	if err != nil {
		return err
	}

	// Print the output from the summary of the plan on, without empty lines.
	if i := strings.Index(out, "Plan: "); i >= 0 {
		out = out[i:]
	}
	for line := range strings.Lines(out) {
		line = strings.TrimRight(line, " \n")
		if line != "" {
			d.Say("%s", line)
		}
	}
	return nil
}

// crash kills the web server of web-2, but not its agent, and starts it again.
func (d *demo) crash(ctx context.Context) error {
	d.title("The web server of web-2 crashes, but its agent runs")
	d.Say("$ kill -9 %d", d.servers["web-2"].Pid())
	d.servers["web-2"].Kill()
	if err := d.follow(ctx, "web-1"); err != nil {
		return err
	}
	if err := d.why(ctx, "web-2"); err != nil {
		return err
	}
	d.Say("\nThe web server runs again.")
	if err := d.startWebServer("web-2"); err != nil {
		return err
	}
	return d.follow(ctx, "web-1", "web-2")
}

// why shows why a member without a web server gets no traffic.
func (d *demo) why(ctx context.Context, name string) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	args := []string{"why", "-rpc-addr=" + d.Agents[name].RPC, name}
	err := harness.Eventually(ctx, func() error {
		r, err := d.Run(ctx, nil, "gossip", args...)
		if err == nil && !strings.Contains(r.Stdout, "Service web: critical") {
			err = fmt.Errorf("the service is not critical: %s%s", r.Stdout, r.Stderr)
		}
		return err
	})
	if err == nil {
		_, err = d.show(ctx, "gossip", args...)
	}
	return err
}

// follow shows how fast DNS and HAProxy use exactly these members.
func (d *demo) follow(ctx context.Context, names ...string) error {
	began := time.Now()
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	if err := d.waitForDNS(ctx, names...); err != nil {
		return err
	}
	d.Say("%4.1f s  DNS returns %s", time.Since(began).Seconds(), strings.Join(names, " and "))
	if d.balancer == nil {
		return nil
	}
	if err := d.waitForBalancer(ctx, names...); err != nil {
		return err
	}
	d.Say("%4.1f s  HAProxy sends requests to %s", time.Since(began).Seconds(), strings.Join(names, " and "))
	return nil
}

// failure kills web-2, and shows how fast HAProxy, the members and DNS react.
func (d *demo) failure(ctx context.Context) error {
	victim := d.Agents["web-2"]
	d.title("web-2 fails: its web server and its agent are killed")
	dying := []*harness.Process{d.servers["web-2"].Process, victim.Process}
	d.Say("$ kill -9 %d %d", dying[0].Pid(), dying[1].Pid())
	for _, p := range dying {
		p.Kill()
	}
	killed := time.Now()
	since := func(what string) { d.Say("%4.1f s  %s", time.Since(killed).Seconds(), what) }

	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	if d.balancer != nil {
		if err := d.waitForBalancer(ctx, "web-1"); err != nil {
			return err
		}
		since("HAProxy sends all requests to web-1")
	}
	if err := d.Agents["web-1"].Sees(ctx, victim.Name, "failed"); err != nil {
		return err
	}
	since("web-1 marks web-2 as failed")
	if err := d.waitForDNS(ctx, "web-1"); err != nil {
		return err
	}
	since("DNS no longer returns web-2")

	if _, err := d.members(ctx); err != nil {
		return err
	}
	if err := d.resolve(ctx, d.Agents["web-1"].DNS, webName, "A"); err != nil {
		return err
	}
	if d.balancer != nil {
		return d.curl(ctx, 2)
	}
	return nil
}

// explain prints how to use and stop the running programs.
func (d *demo) explain(ctx context.Context) error {
	a := d.Agents["web-1"]
	stop, err := d.StopScript(ctx)
	if err != nil {
		return err
	}
	script, err := d.Write("stop", stop)
	if err != nil {
		return err
	}

	gossip := d.displayPath("gossip")
	d.title("It keeps running")
	d.Say("  %s members -rpc-addr=%s", gossip, a.RPC)
	d.Say("  %s monitor -rpc-addr=%s", gossip, a.RPC)
	d.Say("  %s resolve -dns-addr=%s web.service.gossip SRV", gossip, a.DNS)
	d.Say("  %s agent -node=cache-1 -bind=%s:0 -rpc-addr=%s:0 -dns-addr= -http-addr= -tag=role=cache -tag=port=6379 -join=%s",
		gossip, harness.Loopback(4), harness.Loopback(4), a.Gossip)
	if d.balancer != nil {
		d.Say("  curl http://%s/ # or any browser", d.balancer.Addr)
	}
	d.Say("Logs and configuration are in %s. To stop it all: sh %s", d.Dir, script)
	return nil
}
