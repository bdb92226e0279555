package desired

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/internal/registry/definition"
)

const defaultInterval = "2s"

// checkKinds are the keys that choose the check of a port.
var checkKinds = []string{"check_grpc", "check_http", "check_https", "check_tcp"}

// describesCheck reports whether a key is one of the supported CHECK_ keys.
func describesCheck(key string) bool {
	return key == "check_interval" || key == "check_timeout" || slices.Contains(checkKinds, key)
}

// check returns the check of an endpoint, in the form of a configuration file. No label can make it
// run a command, or contact another host.
func (all labels) check(at endpoint) (map[string]any, error) {
	check := map[string]any{"interval": defaultInterval}
	for _, field := range []string{"interval", "timeout"} {
		l := all["check_"+field]
		if l.value == "" {
			continue
		}
		if d, err := time.ParseDuration(l.value); err != nil || d <= 0 {
			return nil, l.mistake(errors.New("expected a time such as 5s"))
		}
		check[field] = l.value
	}

	kinds := slices.DeleteFunc(slices.Clone(checkKinds), func(kind string) bool { return all[kind].value == "" })
	if len(kinds) > 1 {
		return nil, all[kinds[0]].mistake(fmt.Errorf("a port has one check; remove this label or %s", all[kinds[1]].name))
	}
	kind := "check_tcp"
	if len(kinds) == 1 {
		kind = kinds[0]
	}

	l := all[kind]
	needsPath := kind == "check_http" || kind == "check_https"
	if needsPath && !strings.HasPrefix(l.value, "/") {
		return nil, l.mistake(errors.New("expected a path such as /health, not a URL"))
	}
	if on, _ := strconv.ParseBool(l.value); !needsPath && l.value != "" && !on {
		return nil, l.mistake(errors.New("expected true"))
	}

	switch kind {
	case "check_http":
		check["http"] = l.value
		check["redirects"] = definition.RedirectsLocal
	case "check_https":
		check["http"] = "https://" + at.String() + l.value
		check["redirects"] = definition.RedirectsLocal
		check["tls_skip_verify"] = true // a certificate does not name the address of the host
	case "check_grpc":
		check["grpc"] = at.String()
	default:
		check["tcp"] = strconv.Itoa(int(at.Port()))
		if at.behindProxy.IsValid() {
			check["tcp"] = at.behindProxy.String()
		}
	}
	return check, nil
}
