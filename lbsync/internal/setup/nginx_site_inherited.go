package setup

import (
	"slices"
	"strings"
)

// peerVariable is the address of the connection, even if realip has replaced $remote_addr. nginx
// knows it only with that module.
const peerVariable = "$realip_remote_addr"

// inherited are the settings of nginx for which a site needs other lines to protect its headers.
type inherited struct {
	realIP      bool // $remote_addr can come from a header
	underscores bool // headers with underscores reach the service, which may read them as hyphens
}

func inheritedFrom(all []directive) inherited {
	return inherited{
		realIP:      len(findAll(all, "set_real_ip_from")) > 0,
		underscores: slices.Contains(arguments(all, "underscores_in_headers"), "on"),
	}
}

// removeUnderscores writes a line for each header that removes its spellings with underscores.
func (in inherited) removeUnderscores(line func(string, ...any), headers ...string) {
	for _, header := range headers {
		if others := spellings(header)[1:]; in.underscores && len(others) > 0 {
			line(`proxy_set_header %s "";`, strings.Join(others, ` ""; proxy_set_header `))
		}
	}
}

// spellings returns a name, followed by each variant with underscores in the place of hyphens.
func spellings(name string) (all []string) {
	first, rest, found := strings.Cut(name, "-")
	if !found {
		return []string{name}
	}
	for _, end := range spellings(rest) {
		all = append(all, first+"-"+end, first+"_"+end)
	}
	return all
}
