//go:build long && linux

package clients

import (
	"os"
	"os/exec"
	"path/filepath"
	"time"
)

// program is a client on the host edge. Its code prints one line when it has started. Then it sends a
// request for each line of its input, and prints the answer or the error in one line.
type program struct {
	name    string
	section string // of the page, if that differs from the name
	// In code and start, SETTING stands for the first block of the section.
	code string
	// start is a script that ends by running the file "code".
	start string
	// recovers is the time that it may need after an outage, if that is not recoveryLimit.
	recovers time.Duration
}

const (
	webURL = `"http://web.service.gossip:8080/"`

	python     = "exec python3 -u code"
	pythonLoop = `
import sys
print("started")
for _ in sys.stdin:
    try:
        print(call())
    except Exception as error:
        print(" ".join(repr(error).split()))
`
	aiohttpCode = `SETTING
import asyncio, pycares
assert aiohttp.resolver.DefaultResolver is aiohttp.AsyncResolver and pycares.ARES_VERSION.startswith("1.34.")
async def start(): return new_session()
async def get():
    async with session.get(` + webURL + `) as response: return await response.text()
run = asyncio.Runner().run
session = run(start())
call = lambda: run(get())` + pythonLoop

	nameQuery = `"select pg_read_file('/srv/name')"`
)

// throughProxy returns the code of a plain HTTP client for a port of edge.
func throughProxy(port string) string {
	return `import urllib.request
call = lambda: urllib.request.urlopen("http://127.0.0.1:` + port + `/", timeout=2).read().decode()` + pythonLoop
}

// pgBouncer returns a PgBouncer with the lines of a file, and its client.
func pgBouncer(name, port, lines string) program {
	return program{name: name, section: "PgBouncer",
		code: `import psycopg
def call():
    with psycopg.connect("host=127.0.0.1 port=` + port + ` user=app connect_timeout=2", autocommit=True) as connection:
        return connection.execute(` + nameQuery + `).fetchone()[0]` + pythonLoop,
		start: writeFile("ini", lines+"listen_addr = 127.0.0.1\nlisten_port = "+port+"\nauth_type = trust\nauth_file = users") +
			writeFile("users", `"app" ""`) + "/usr/sbin/pgbouncer ini >&2 &\n" + python}
}

// pagePrograms are the clients of the page.
var pagePrograms = []program{
	{name: "Go", start: "exec /usr/local/bin/go-client"},
	{name: "Java", start: "SETTING\nexec java --source 21 code", code: `import java.net.http.*;
class Client { public static void main(String[] arguments) throws Exception {
	var client = HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1).build();
	var request = HttpRequest.newBuilder(java.net.URI.create(` + webURL + `)).timeout(java.time.Duration.ofSeconds(2)).build();
	System.out.println("started");
	while (System.in.read() >= 0) {
		try { System.out.println(client.send(request, HttpResponse.BodyHandlers.ofString()).body()); }
		catch (Exception error) { System.out.println(error); }
	}
} }`},
	{name: "Node", start: "exec node code", code: `SETTING
console.log('started');
process.stdin.on('data', () => get(` + webURL + `).then(r => r.text()).then(console.log, e => console.log(String(e.cause ?? e))));`},
	{name: "Python requests", start: python, code: "SETTING\ncall = lambda: get(" + webURL + ").text" + pythonLoop},
	{name: "aiohttp", start: python, code: aiohttpCode},
	{name: "PHP", start: "exec php code", code: `<?php SETTING
echo "started\n";
while (fgets(STDIN)) echo curl_exec($curl) ?: curl_error($curl), "\n";`},
	{name: "gRPC", start: python,
		code: "SETTING\ncall = lambda: channel.unary_unary('/Api/Name')(b'', timeout=2).decode()" + pythonLoop},
	{name: "libpq", start: python, code: "SETTING\ncall = lambda: query(" + nameQuery + ")[0][0]" + pythonLoop},
	pgBouncer("PgBouncer", "6001", "SETTING"),
	{name: "redis-py", start: python, code: "SETTING\ncall = lambda: get('name').decode()" + pythonLoop},
	{name: "nginx", code: throughProxy("8001"),
		start: writeFile("site", "SETTING") + "sudo cp site /etc/nginx/sites-enabled/default; sudo systemctl start nginx; " + python},
	{name: "HAProxy", code: throughProxy("8002"), start: "SETTING\n/usr/sbin/haproxy -D -f haproxy.cfg >&2; " + python},
	{name: "Caddy", code: throughProxy("8003"), start: writeFile("Caddyfile", "SETTING") + "caddy start >&2; " + python},
}

// buildGoClient returns the path of the program of the client "Go". The hosts have no compiler.
func (c *cluster) buildGoClient() string {
	dir := c.TempDir()
	c.check(os.WriteFile(filepath.Join(dir, "main.go"), []byte(`package main
import ("bufio"; "context"; "fmt"; "io"; "net"; "net/http"; "os"; "time")
`+c.page.blocks(c.T, "Go")[0]+`
func main() {
	fmt.Println("started")
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		response, err := client.Get(`+webURL+`)
		if err != nil { fmt.Println(err); continue }
		body, _ := io.ReadAll(response.Body)
		response.Body.Close()
		fmt.Println(string(body))
	}
}`), 0o600))

	build := exec.Command("go", "build", "-o", "client", "main.go")
	build.Dir = dir
	build.Env = append(os.Environ(), "CGO_ENABLED=0", "GOWORK=off")
	c.output(build)
	return filepath.Join(dir, "client")
}

// caresPrograms are further clients with c-ares, which take part only in the outage.
var caresPrograms = []program{
	aiohttpThrough("the agent", "127.0.0.1:8600", ""),
	aiohttpThrough("dnsmasq", "127.0.0.2", serveDNS("8602", "")+`
		gossip dns snippet -dns-addr=127.0.0.1:8602 dnsmasq >snippet
		sudo dnsmasq -C snippet --no-resolv --bind-interfaces --listen-address=127.0.0.2 --pid-file=`),
	aiohttpThrough("Unbound", "127.0.0.3", "gossip dns snippet unbound >snippet"+runUnbound("127.0.0.3")),
	aiohttpThrough("Unbound with DNSSEC", "127.0.0.4", "key=$(gossip dns keygen)\n"+
		serveDNS("8604", "-dns-dnssec-key=$key -dns-dnssec-nxdomain")+`
		gossip dns snippet -dns-addr=127.0.0.1:8604 -dnssec-key=$key unbound >snippet`+runUnbound("127.0.0.4")),
	{name: "aiohttp in a container", section: "aiohttp", code: aiohttpCode, start: `sudo systemctl start docker
		{ tar -c -C / bin lib lib64 | docker import - empty; docker network create app; } >&2
		exec docker run -i --network=app -v /usr:/usr:ro -v "$PWD/code:/code" empty python3 -u code`},
	func() program {
		p := pgBouncer("PgBouncer with defaults", "6002", "[databases]\napp = host=db.service.gossip\n[pgbouncer]\nquery_wait_timeout = 5\n")
		p.recovers = 15 * time.Second
		return p
	}(),
}

// aiohttpThrough returns aiohttp with another resolver than systemd-resolved.
func aiohttpThrough(resolver, address, setUp string) program {
	return program{name: "aiohttp through " + resolver, section: "aiohttp", code: aiohttpCode,
		start: setUp + "\n" + writeFile("resolv.conf", "nameserver "+address) +
			"exec sudo unshare -m sh -ec 'mount --bind resolv.conf /etc/resolv.conf; " + python + "'"}
}

// serveDNS starts the agent's DNS server once more, with other settings.
func serveDNS(port, flags string) string {
	return "sudo gossip dns serve -dns-addr=127.0.0.1:" + port + " " + flags + " >&2 </dev/null &\n" +
		"until dig +short @127.0.0.1 -p " + port + " edge.node.gossip | grep -qx 10.0.0.13; do sleep 0.1; done"
}

func runUnbound(address string) string {
	return "\n" + writeFile("unbound.conf", "include: snippet\nserver:\n interface: "+address+
		"\n username: \"\"\n chroot: \"\"\n directory: \"\"\n pidfile: \"\"") + "sudo unbound -c unbound.conf"
}

// writeFile returns a command that writes a text into a file.
func writeFile(name, text string) string {
	return "cat >" + name + " <<'FILE'\n" + text + "\nFILE\n"
}
