package config

import (
	"errors"
	"net/netip"
	"strings"
)

// Seed is an element of start_join or retry_join. One of Command, SRV and Host is set.
type Seed struct {
	Command string // of exec=COMMAND
	SRV     string // of srv=NAME
	// The parts of [NODE/]HOST[:PORT] (Serf reference 2.4). Host may be an IP address.
	Node, Host string
	Port       uint16
}

const (
	commandPrefix = "exec="
	srvPrefix     = "srv="
)

// ParseSeed parses exec=COMMAND, srv=NAME or [NODE/]HOST[:PORT]. It runs and resolves nothing.
func ParseSeed(text string, defaultPort uint16) (Seed, error) {
	if command, ok := strings.CutPrefix(text, commandPrefix); ok {
		if strings.TrimSpace(command) == "" {
			return Seed{}, errors.New("exec= needs a command that prints addresses")
		}
		return Seed{Command: command}, nil
	}

	if name, ok := strings.CutPrefix(text, srvPrefix); ok {
		if name == "" || strings.ContainsAny(name, ":/ \t") {
			return Seed{}, errors.New("srv= needs a DNS name without a port, such as srv=_gossip._tcp.example.com")
		}
		return Seed{SRV: name}, nil
	}

	var s Seed
	if node, rest, ok := strings.Cut(text, "/"); ok {
		s.Node = node
		text = rest
	}
	var err error
	s.Host, s.Port, err = SplitHostPort(text, defaultPort)
	return s, err
}

// Literal returns the address of a seed that is an IP address.
func (s Seed) Literal() (netip.AddrPort, bool) {
	ip, err := netip.ParseAddr(s.Host)
	return netip.AddrPortFrom(ip.Unmap(), s.Port), err == nil
}

// IsSeedCommand reports whether a seed is exec=COMMAND.
func IsSeedCommand(text string) bool { return strings.HasPrefix(text, commandPrefix) }

// IsSeedList reports whether a seed is exec=COMMAND or srv=NAME. Both stand for a list of members.
func IsSeedList(text string) bool { return IsSeedCommand(text) || strings.HasPrefix(text, srvPrefix) }

// SeedLabel returns a seed for logs and messages. Of a command it has only the program, because
// arguments and variables may be secrets.
func SeedLabel(text string) string {
	command, ok := strings.CutPrefix(text, commandPrefix)
	if !ok {
		return text
	}
	words := strings.Fields(command)
	switch {
	case len(words) == 0 || strings.Contains(words[0], "="):
		return commandPrefix + "..."
	case len(words) == 1:
		return commandPrefix + words[0]
	}
	return commandPrefix + words[0] + " ..."
}

// checkSeeds checks commands and SRV names. As in Serf, a wrong address only fails its join.
func checkSeeds(value any) error {
	for _, text := range value.([]string) {
		if _, err := ParseSeed(text, 0); err != nil && IsSeedList(text) {
			return err
		}
	}
	return nil
}
