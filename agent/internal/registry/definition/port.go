package definition

import (
	"cmp"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

// TCPPort returns the port to which the check connects by TCP, or "".
func (c Check) TCPPort() string {
	if u, err := url.Parse(c.HTTP); c.HTTP != "" && err == nil {
		defaultPorts := map[string]string{"http": "80", "https": "443"}
		return cmp.Or(u.Port(), defaultPorts[u.Scheme])
	}
	grpc, _, _ := strings.Cut(c.GRPC, "/")
	_, port, _ := net.SplitHostPort(cmp.Or(c.TCP, grpc, c.H2Ping)) // other checks have no address
	return port
}

func (c Check) onlyPath() bool { return strings.HasPrefix(c.HTTP, "/") }

func (c Check) onlyPort() bool { return c.TCP != "" && strings.Trim(c.TCP, "0123456789") == "" }

// connects reports whether the check itself finds a dead server.
func (c Check) connects() bool { return cmp.Or(c.HTTP, c.TCP, c.UDP, c.GRPC, c.H2Ping) != "" }

// At completes a target without a host, such as http = "/health" or tcp = "8080", with the address
// that the clients of a service use. member is the address of the agent. A check of localhost would
// pass for a release that listens only on loopback. A script check gets that address, too, unless
// another check connects to the service.
func (c Check) At(s Service, member string) Check {
	host := cmp.Or(s.Address, member)
	switch {
	case c.onlyPath():
		origin := url.URL{Scheme: "http", Host: net.JoinHostPort(host, strconv.Itoa(int(s.Port)))}
		c.HTTP = origin.String() + c.HTTP
		c.AtInstance = true
	case c.onlyPort():
		c.TCP = net.JoinHostPort(host, c.TCP)
		c.AtInstance = true
	case len(c.Args) > 0 && s.Port != 0 && !slices.ContainsFunc(s.Checks, Check.connects):
		c.ServiceHost = host
		c.ServicePort = s.Port
	}
	return c
}
