//go:build long && linux

package mixed

import (
	"archive/zip"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/gossip/gossip/examples/tests/internal/harnesstest"
	"github.com/gossip/gossip/examples/tests/internal/hosts"
	"github.com/gossip/gossip/examples/tests/internal/winetest"
)

// A platform installs its file of the release on a host, and joins with the invitation.
type platform func(name, host, invitation string) agent

// An agent has the commands that differ between platforms.
type agent struct {
	gossip  func(args string) *exec.Cmd // runs the platform's program as administrator
	control func(verb string) *exec.Cmd // verb is "stop" or "start"
	handled func() *exec.Cmd            // prints what the handler has saved: NAME:PAYLOAD
	token   string                      // for writes; empty if an administrator needs none
}

// settings publishes the web server of a host, and sets the handler of the event deploy.
func settings(handler string) string {
	return fmt.Sprintf(`event_handlers = [%q]

service {
  name = "web"
  port = 8000
  check {
    http     = "http://127.0.0.1:8000/"
    interval = "1s"
  }
}
`, "user:deploy="+handler)
}

const unixHandler = `read -r payload; echo "$GOSSIP_SELF_NAME:$payload" >/var/lib/gossip/handled`

func (c *cluster) nativePackage(name, host, invitation string) agent {
	c.run(c.shell(host, "sudo dpkg -i gossip_*_amd64.deb"))
	return c.joinUnderSystemd(name, host, invitation)
}

// emulatedPackage installs the package of another architecture. A script in place of its program
// starts the emulator, because a rule in binfmt_misc would change this machine.
func (c *cluster) emulatedPackage(architecture, emulator string) platform {
	return func(name, host, invitation string) agent {
		qemu := c.uploadWithLibraries(host, harnesstest.Need(c, emulator))
		c.run(c.shell(host, "sudo dpkg-divert --no-rename --divert /opt/gossip /usr/bin/gossip"))
		c.write(host, "/usr/bin/gossip", "#!/bin/sh\nexec "+qemu+` /opt/gossip "$@"`)
		c.run(c.shell(host, "sudo dpkg --add-architecture "+architecture+"; sudo dpkg -i gossip_*_"+architecture+".deb"))

		// QEMU lacks NETLINK_SOCK_DIAG, by which the agent recognises root. So a write needs a token.
		// Reads must work without one, because an agent that starts isolated accepts no cluster token.
		c.write(host, "/etc/gossip/agent.d/access.hcl", `default_level = "read"`)
		a := c.joinUnderSystemd(name, host, invitation)
		a.token = c.run(c.shell(edge, "sudo gossip token new -level write "+name))
		return a
	}
}

// uploadWithLibraries copies a program of this machine to a host, and returns its command there.
func (c *cluster) uploadWithLibraries(host, program string) string {
	libraries := regexp.MustCompile(`/\S+`).FindAllString(c.run(exec.Command("ldd", program)), -1)
	for _, file := range append(libraries, program) {
		hosts.Upload(c.T, c.dir, host, file, "/opt/"+filepath.Base(file))
	}

	if len(libraries) == 0 { // Debian 13 links QEMU statically
		return "/opt/" + filepath.Base(program)
	}
	return "/opt/ld-linux-x86-64.so.2 --library-path /opt /opt/" + filepath.Base(program)
}

func (c *cluster) joinUnderSystemd(name, host, invitation string) agent {
	a := agent{
		gossip:  func(args string) *exec.Cmd { return c.shell(host, "sudo gossip "+args) },
		control: func(verb string) *exec.Cmd { return c.shell(host, "sudo systemctl "+verb+" gossip") },
		handled: func() *exec.Cmd { return c.shell(host, "sudo cat /var/lib/gossip/handled") },
	}
	c.write(host, "/etc/gossip/agent.d/web.hcl", settings(unixHandler))
	c.run(withInput(a.gossip("join -node "+name+" -"), invitation))
	return a
}

// windowsHandler is a batch file beside the folder data.
const windowsHandler = "@set /p payload=\r\n" + `@>"%~dp0data\handled" echo %GOSSIP_SELF_NAME%:%payload%` + "\r\n"

// windowsService runs Wine in the network of the host.
func (c *cluster) windowsService(name, host, invitation string) agent {
	machine := winetest.StartIn(c, c.network(host))
	folder := "gossip_" + c.version + "_windows_amd64"
	archive, err := zip.OpenReader(filepath.Join(*release, folder+".zip"))
	c.check(err)
	defer archive.Close()
	c.check(os.CopyFS(machine.DriveC("Downloads"), archive))

	join := machine.Command("wine", `C:\Downloads\`+folder+`\gossip.exe`, "join", "-service", "-node", name, "-")
	c.run(withInput(join, invitation))
	c.check(os.RemoveAll(machine.DriveC("Downloads"))) // the service must have its own copy

	home := machine.DriveC("Program Files/gossip")
	a := agent{
		gossip: func(args string) *exec.Cmd {
			return machine.Command(append([]string{"wine", `C:\Program Files\gossip\gossip.exe`}, strings.Fields(args)...)...)
		},
		control: func(verb string) *exec.Cmd { return machine.Command("wine", "net", verb, "gossip") },
		handled: func() *exec.Cmd { return exec.Command("cat", home+"/data/handled") },
	}
	c.check(os.WriteFile(home+"/deploy.cmd", []byte(windowsHandler), 0o644))
	c.check(os.WriteFile(home+"/agent.d/web.hcl", []byte(settings(`"C:\Program Files\gossip\deploy.cmd"`)), 0o644))
	c.run(a.gossip("reload"))
	return a
}

// container runs the unchanged image. It has no shell, so the handler gets the host's BusyBox.
// Each start makes a new container, which keeps only the volume.
func (c *cluster) container(name, host, invitation string) agent {
	hosts.Upload(c.T, c.dir, host, filepath.Join(*release, "gossip_"+c.version+"_image_amd64.tar"), "image.tar")
	c.run(c.shell(host, "sudo systemctl start docker; docker load -i image.tar"))
	c.write(host, "/etc/gossip/web.hcl", settings(unixHandler))
	c.write(host, "invitation.env", "GOSSIP_INVITATION="+invitation)

	scripts := map[string]string{
		"start": `docker run -d --name=gossip --network=host --env-file=invitation.env --log-driver=journald --log-opt=tag=gossip \
			-v gossip:/var/lib/gossip -v /etc/gossip:/etc/gossip:ro -v /bin/busybox:/bin/sh:ro gossip:` + c.version + ` \
			agent -config-dir=/etc/gossip -cluster-tokens -admin-group=65532 -default-level=discover -node=` + name,
		"stop": "docker stop gossip; docker rm -v gossip",
	}
	a := agent{
		gossip:  func(args string) *exec.Cmd { return c.shell(host, "docker exec gossip gossip "+args) },
		control: func(verb string) *exec.Cmd { return c.shell(host, scripts[verb]) },
		handled: func() *exec.Cmd { return c.shell(host, "docker cp gossip:/var/lib/gossip/handled - | tar -xO") },
	}
	c.run(a.control("start"))
	return a
}
