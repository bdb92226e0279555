package twemproxy

import (
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

// File is the content of a nutcracker configuration file, as far as this package needs it.
type File struct{ Pools []Pool } // in the order of the file

// Pool is a pool of a file.
type Pool struct {
	Name    string
	Network string // tcp or unix
	Listen  string // host:port, or a path
	Servers []Server
	// Hash, HashTag and Distribution place keys on servers. They have nutcracker's defaults.
	Hash, HashTag, Distribution string
}

// Server is a server of a pool.
type Server struct {
	Name, Addr string
	Port       int // 0 for a socket
	Weight     int
}

// Parse reads a configuration file. It checks names, addresses and duplicates, because
// "nutcracker -t" does not say why it refuses a file. All other settings are left to nutcracker.
func Parse(text []byte) (File, error) {
	var doc yaml.Node
	if err := yaml.Unmarshal(text, &doc); err != nil {
		return File{}, err // has the line
	}
	if doc.Kind == 0 || doc.Content[0].Kind != yaml.MappingNode || len(doc.Content[0].Content) == 0 {
		return File{}, errors.New("the file has no pools")
	}

	var f File
	pools := doc.Content[0].Content // names and settings in turn
	for i := 0; i < len(pools); i += 2 {
		p, err := parsePool(pools[i].Value, pools[i+1])
		if err == nil {
			err = f.checkUnique(p)
		}
		if err != nil {
			return File{}, fmt.Errorf("line %d: pool %q: %w", pools[i].Line, pools[i].Value, err)
		}
		f.Pools = append(f.Pools, p)
	}
	return f, nil
}

// checkUnique returns an error if the file already has a pool with the name or listen address of p.
func (f File) checkUnique(p Pool) error {
	for _, other := range f.Pools {
		if other.Name == p.Name {
			return errors.New("duplicate pool")
		}
		if other.Listen == p.Listen {
			return fmt.Errorf("same listen address as pool %q: %s", other.Name, p.Listen)
		}
	}
	return nil
}

// settings are those of a pool that this package needs.
type settings struct {
	Listen, Hash, Distribution string
	HashTag                    string `yaml:"hash_tag"`
	Servers                    []string
}

// parsePool reads and validates one pool, with nutcracker's defaults for missing settings.
func parsePool(name string, body *yaml.Node) (Pool, error) {
	s := settings{Hash: "fnv1a_64", Distribution: "ketama"}
	if err := body.Decode(&s); err != nil {
		// Report only the line of the error: its text has Go types, and may have the password.
		if strings.Contains(err.Error(), "already") {
			return Pool{}, fmt.Errorf("%s: the pool already has this setting", yamlPlace(err))
		}
		return Pool{}, fmt.Errorf("want settings with one value each, and servers as a list of texts: %s", yamlPlace(err))
	}

	p := Pool{Name: name, Hash: s.Hash, HashTag: s.HashTag, Distribution: s.Distribution}
	switch {
	case name == "":
		return p, errors.New("no name")
	case s.Listen == "":
		return p, errors.New("no listen address")
	case len(s.Servers) == 0:
		return p, errors.New("no servers")
	}
	var err error
	if p.Network, p.Listen, err = parseListen(s.Listen); err != nil {
		return p, fmt.Errorf("listen address %q: %w", s.Listen, err)
	}

	names := map[string]bool{}
	for _, text := range s.Servers {
		srv, err := parseServer(text)
		if err == nil && names[srv.Name] {
			err = errors.New("duplicate server name")
		}
		if err != nil {
			return p, fmt.Errorf("server %q: %w", text, err)
		}
		names[srv.Name] = true
		p.Servers = append(p.Servers, srv)
	}
	return p, nil
}

// parseListen reads "host:port" or "/path [mode]". IPv6 addresses have no brackets.
func parseListen(text string) (network, addr string, err error) {
	if strings.HasPrefix(text, "/") {
		path, _, _ := strings.Cut(text, " ")
		return "unix", path, nil
	}
	host, port, err := hostPort(text)
	return "tcp", net.JoinHostPort(host, strconv.Itoa(port)), err
}

// parseServer reads "host:port:weight name" or "/path:weight name". IPv6 addresses have no brackets.
func parseServer(text string) (Server, error) {
	endpoint, name, _ := strings.Cut(text, " ")
	addr, weight, _ := cutLast(endpoint, ":")
	s := Server{Name: name, Addr: addr}
	var err error
	s.Weight, err = strconv.Atoi(weight)
	if err != nil || s.Weight < 1 || addr == "" {
		return s, errors.New("want host:port:weight name, with a weight above 0")
	}

	if !strings.HasPrefix(addr, "/") {
		if s.Addr, s.Port, err = hostPort(addr); err != nil {
			return s, err
		}
	}

	// Without a name, nutcracker uses the address. Like libmemcached, it leaves out the default
	// port.
	if s.Name == "" {
		s.Name = addr
		if s.Port == 11211 {
			s.Name = s.Addr
		}
	}
	return s, nil
}

func hostPort(text string) (string, int, error) {
	host, port, found := cutLast(text, ":")
	n, err := strconv.ParseUint(port, 10, 16)
	validHost := host != "" && !strings.Contains(host, "[")
	validPort := found && err == nil && n != 0
	if !validHost || !validPort {
		return "", 0, errors.New("want host:port with a port from 1 to 65535, and no brackets")
	}
	return host, int(n), nil
}

func cutLast(s, sep string) (before, after string, found bool) {
	i := strings.LastIndex(s, sep)
	if i < 0 {
		return s, "", false
	}
	return s[:i], s[i+len(sep):], true
}
