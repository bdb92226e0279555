package definition

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/gossip/gossip/agent/service"
)

// ErrScripts rejects a definition that came over the network and contains a script check.
var ErrScripts = errors.New("Scripts are disabled on this agent " + //nolint:staticcheck // clients know this text
	"from remote calls; to enable, configure 'enable_script_checks' to true")

var errPathAlone = errors.New("a path needs a service with a port; " +
	"otherwise write a URL such as http://localhost:8080/health")

const (
	maxID        = 200
	maxMeta      = 64
	maxMetaKey   = 128
	maxMetaValue = 512
)

// HasScript reports whether the definition runs commands on this host. If so, and it came over the
// network, reject it with ErrScripts unless enable_script_checks is set.
func (s Service) HasScript() bool { return slices.ContainsFunc(s.Checks, Check.HasScript) }

// HasScript reports whether the check runs a command on this host.
func (c Check) HasScript() bool { return len(c.Args) > 0 }

// Validate returns the first mistake of a complete definition, a *FieldError.
func (s Service) Validate() error {
	// fault attributes an error to a field. Nil stays nil.
	fault := func(field string, err error) error {
		if err == nil {
			return nil
		}
		return &FieldError{field, err}
	}
	if s.Name == "" {
		return fault("name", errors.New("Missing service name")) //nolint:staticcheck // Consul's text
	}

	var socketErr, weightsErr, keepErr error
	if s.KeepCritical != 0 && s.KeepCritical < time.Second {
		keepErr = errors.New("must be at least 1s, or 0s to turn it off")
	}
	if s.SocketPath != "" && (s.Address != "" || s.Port != 0) {
		socketErr = errors.New("not allowed together with address or port")
	}
	if s.Weights.Passing < 1 || s.Weights.Warning < 0 || max(s.Weights.Passing, s.Weights.Warning) > 65535 {
		weightsErr = errors.New("passing must be from 1 to 65535, and warning from 0 to 65535")
	}

	err := firstError(
		fault("name", validateName(s.Name)),
		fault("id", validateID(s.ID)),
		fault("address", validateAddress(s.Address)),
		fault("socket_path", firstError(socketErr, validateText(s.SocketPath))),
		fault("weights", weightsErr),
		fault("keep_critical", keepErr),
		fault("meta", validateMeta(s.Meta)),
		fault("meta", CheckSmokePaths(s.SmokePaths())),
	)
	if err != nil {
		return err
	}

	for i, tag := range s.Tags {
		if err := validateText(Plain(tag)); err != nil {
			return fault("tags", fmt.Errorf("tag %d: %w", i+1, err))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(s.TaggedAddresses)) {
		if err := firstError(validateText(name), validateText(s.TaggedAddresses[name].Address)); err != nil {
			return fault("tagged_addresses", err)
		}
	}

	ids := map[string]bool{}
	for i, c := range s.Checks {
		at := fmt.Sprintf("checks[%d]", i)
		err := c.Validate()
		if mistake, ok := errors.AsType[*FieldError](err); ok {
			return fault(join(at, mistake.Path), mistake.Err)
		}
		if c.ServiceID != s.ID {
			return fault(join(at, "service_id"), fmt.Errorf("the check belongs to service %q; remove the field", s.ID))
		}
		if c.onlyPath() && s.Port == 0 {
			return fault(join(at, "http"), errPathAlone)
		}
		if ids[c.ID] {
			return fault(join(at, "id"), fmt.Errorf("two checks have the ID %q", c.ID))
		}
		ids[c.ID] = true
	}
	return nil
}

func firstError(errs ...error) error {
	for _, err := range errs {
		if err != nil {
			return err
		}
	}
	return nil
}

// Validate returns the first mistake of a complete definition, a *FieldError.
func (c Check) Validate() error {
	fault := func(field, format string, args ...any) error { return &FieldError{field, fmt.Errorf(format, args...)} }
	if c.ID == "" {
		return fault("name", "a check outside a service needs a name")
	}

	texts := []struct{ name, text string }{
		{"id", Plain(c.ID)},
		{"name", Plain(c.Name)},
		{"tls_server_name", c.TLSServerName},
	}
	for _, f := range texts {
		if err := validateText(f.text); err != nil {
			return &FieldError{f.name, err}
		}
	}
	if len(c.ID) > maxMetaValue {
		return fault("id", "longer than %d bytes", maxMetaValue)
	}
	if c.ServiceID != "" {
		if err := validateID(c.ServiceID); err != nil {
			return &FieldError{"service_id", err}
		}
	}

	if !slices.Contains([]service.Status{service.Passing, service.Warning, service.Critical}, c.Status) {
		return fault("status", "%q is not one of passing, warning, critical", string(c.Status))
	}
	if err := c.validateSchedule(); err != nil {
		return err
	}

	numbers := []struct {
		name  string
		value int
	}{
		{"success_before_passing", c.SuccessBeforePassing},
		{"failures_before_warning", c.FailuresBeforeWarning},
		{"failures_before_critical", c.FailuresBeforeCritical},
		{"output_max_size", c.OutputMaxSize},
		// Only the sign matters, and a long duration may not fit into an int.
		{"timeout", int(min(c.Timeout, 1))},
		{"deregister_critical_service_after", int(min(c.DeregisterCriticalServiceAfter, 1))},
	}
	for _, f := range numbers {
		if f.value < 0 {
			return fault(f.name, "must not be negative")
		}
	}

	if c.FailuresBeforeWarning > c.FailuresBeforeCritical {
		return fault("failures_before_warning", "FailuresBeforeWarning can't be higher than FailuresBeforeCritical")
	}
	if c.DeregisterCriticalServiceAfter > 0 && c.ServiceID == "" {
		return fault("deregister_critical_service_after", "only checks of a service can deregister it")
	}
	return c.validateTarget()
}

// validateSchedule checks interval and ttl, with Consul's texts.
func (c Check) validateSchedule() error {
	fault := func(field, text string) error { return &FieldError{field, errors.New(text)} }
	switch {
	case c.Interval != 0 && c.TTL != 0:
		return fault("interval", "Interval and TTL cannot both be specified")
	case c.alias() && c.Interval != 0:
		return fault("interval", "Interval cannot be set for Alias checks")
	case c.alias() && c.TTL != 0:
		return fault("ttl", "TTL must be not be set for Alias checks")
	case c.Type == TypeTTL && c.TTL < 0:
		return fault("ttl", "TTL must be > 0 for TTL checks")
	case c.Type == TypeTTL:
		// A ttl check needs no interval.
	case c.Type == "":
		return fault("", "TTL must be > 0 for TTL checks; "+
			"for other checks, set http, tcp, udp, grpc, h2ping, args or alias_service")
	case c.Type == TypeAlias:
		// An alias check needs no interval.
	case c.Interval <= 0:
		return fault("interval", "Interval must be > 0 for Script, HTTP, H2PING, TCP, UDP or OSService checks")
	}
	return nil
}

// validateTarget checks the fields of the type. Messages do not contain URLs, which may have a
// password.
func (c Check) validateTarget() error {
	if c.onlyPath() && c.ServiceID == "" {
		return &FieldError{"http", errPathAlone}
	}

	// Complete a mere path or port with any host, so that it can be parsed like a whole target.
	c = c.At(Service{}, "localhost")
	switch c.Type {
	case TypeHTTP:
		return c.validateHTTP()
	case TypeTCP:
		return validateHostPort("tcp", c.TCP)
	case TypeUDP:
		return validateHostPort("udp", c.UDP)
	case TypeH2Ping:
		return validateHostPort("h2ping", c.H2Ping)
	case TypeGRPC:
		target, name, _ := strings.Cut(c.GRPC, "/")
		if err := validateText(name); err != nil {
			return &FieldError{"grpc", err}
		}
		return validateHostPort("grpc", target)
	case TypeScript:
		hasNUL := func(arg string) bool { return strings.Contains(arg, "\x00") }
		if c.Args[0] == "" || slices.ContainsFunc(c.Args, hasNUL) {
			return &FieldError{"args", errors.New("expected a command and its arguments")}
		}
	case TypeAlias:
		if c.AliasNode != "" {
			return &FieldError{"alias_node", errors.New("not supported; use alias_service for a service of the same agent")}
		}
		if c.AliasService == c.ServiceID {
			return &FieldError{"alias_service", errors.New("a service cannot be an alias of itself")}
		}
	case TypeDocker:
		const text = `checks in a container are not supported; use args = ["docker", "exec", ...]`
		return &FieldError{"docker_container_id", errors.New(text)}
	case TypeOSService:
		return &FieldError{"os_service", errors.New("checks of operating system services are not supported; use args")}
	}
	return nil
}

// validateHTTP checks the URL, the rule for redirects, the method and the headers of an HTTP check.
func (c Check) validateHTTP() error {
	u, err := url.Parse(c.HTTP)
	isHTTP := err == nil && (u.Scheme == "http" || u.Scheme == "https")
	if !isHTTP || u.Host == "" {
		const text = "expected a URL such as http://localhost:8080/health, or a path such as /health"
		return &FieldError{"http", errors.New(text)}
	}
	if c.Redirects != "" && c.Redirects != RedirectsLocal {
		return &FieldError{"redirects", fmt.Errorf("expected %q", RedirectsLocal)}
	}
	if !isToken(c.Method) {
		return &FieldError{"method", errors.New("expected an HTTP method such as GET")}
	}

	invalidValue := func(v string) bool { return strings.ContainsAny(v, "\r\n\x00") }
	for _, key := range slices.Sorted(maps.Keys(c.Header)) {
		if key == "" || !isToken(key) || slices.ContainsFunc(c.Header[key], invalidValue) {
			return &FieldError{"header", fmt.Errorf("%q is not a valid HTTP header", key)}
		}
	}
	return nil
}

// validateHostPort checks a HOST:PORT. Unlike the address of a service, the host may be unspecified.
func validateHostPort(field, target string) error {
	host, port, err := net.SplitHostPort(target)
	n, portErr := strconv.ParseUint(port, 10, 16)
	validPort := portErr == nil && n > 0
	validHost := host == "::" || host == "0.0.0.0" || validateAddress(host) == nil
	if err != nil || !validPort || !validHost {
		return &FieldError{field, fmt.Errorf("%q is not HOST:PORT", target)}
	}
	return nil
}

// ValidName reports whether a service can be registered with a name. Tags can publish any name.
func ValidName(name string) bool { return validateName(name) == nil }

// validateName checks the name of a service. It becomes part of DNS names and of the configuration of
// load balancers.
func validateName(name string) error {
	for _, r := range name {
		if len(name) <= maxID && !isAlphanumeric(r) && !strings.ContainsRune("-_.:", r) {
			return fmt.Errorf("%q contains %q; use only letters, digits, '-', '_', '.' and ':'", name, r)
		}
	}
	return validateID(name)
}

// validateID checks the ID of a service. It is printable text, so code that writes it into a file
// must escape it. It is also an argument of commands and the end of a URL.
func validateID(id string) error {
	if len(id) > maxID {
		return fmt.Errorf("longer than %d bytes", maxID)
	}
	if err := validateText(id); err != nil {
		return err
	}
	if slices.Contains(strings.Split(id, "/"), "..") {
		return fmt.Errorf("%q must not contain .. between slashes", id)
	}
	if strings.HasPrefix(id, "-") || strings.Trim(id, ".") == "" {
		return fmt.Errorf("%q must begin with a letter or digit", id)
	}
	return nil
}

// validateAddress accepts "", a host name, or an IP address that clients can connect to.
func validateAddress(address string) error {
	if address == "" {
		return nil
	}
	if ip, err := netip.ParseAddr(address); err == nil {
		if ip.IsUnspecified() {
			return fmt.Errorf("%s is not an address that clients can connect to", ip)
		}
		if ip.Zone() == "" || validateName(ip.Zone()) == nil {
			return nil
		}
	}

	forbidden := func(r rune) bool { return !isAlphanumeric(r) && !strings.ContainsRune("-_.", r) }
	if len(address) > 253 || strings.ContainsFunc(address, forbidden) {
		return fmt.Errorf("%q is not an IP address or host name", address)
	}
	return nil
}

// validateMeta checks the number of pairs, and the length and characters of each key and value.
func validateMeta(meta map[string]string) error {
	if len(meta) > maxMeta {
		return fmt.Errorf("%d pairs, but at most %d are allowed", len(meta), maxMeta)
	}

	forbiddenInKey := func(r rune) bool { return !isAlphanumeric(r) && r != '-' && r != '_' }
	forbiddenInValue := func(r rune) bool {
		printable := r == '\t' || unicode.IsGraphic(r)
		return !printable || r == unicode.ReplacementChar
	}
	for _, key := range slices.Sorted(maps.Keys(meta)) {
		switch {
		case key == "" || len(key) > maxMetaKey || strings.ContainsFunc(key, forbiddenInKey):
			return fmt.Errorf("key %q must be 1 to %d letters, digits, - and _", key, maxMetaKey)
		case strings.HasPrefix(key, "consul-"):
			return fmt.Errorf("key %q: the prefix consul- is reserved", key)
		case len(meta[key]) > maxMetaValue:
			return fmt.Errorf("the value of %q is longer than %d bytes", key, maxMetaValue)
		case strings.ContainsFunc(withoutEmojiParts(meta[key]), forbiddenInValue):
			return fmt.Errorf("the value of %q: %q contains characters that cannot be printed", key, meta[key])
		}
	}
	return nil
}

// validateText rejects control characters, which would start a new line in a configuration file or
// control a terminal.
func validateText(text string) error {
	if Printable(text) != text {
		return fmt.Errorf("%q contains characters that cannot be printed", text)
	}
	return nil
}

// Printable replaces characters that cannot be printed.
func Printable(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) && r != unicode.ReplacementChar {
			return r
		}
		return '?'
	}, plainSpaces(text))
}

// plainSpaces replaces each kind of space by the usual one. Pasted names often have a no-break space.
func plainSpaces(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.Is(unicode.Zs, r) {
			return ' '
		}
		return r
	}, text)
}

func isAlphanumeric(r rune) bool {
	letter := (r >= 'a' && r <= 'z') || (r >= 'A' && r <= 'Z')
	digit := r >= '0' && r <= '9'
	return letter || digit
}

// isToken reports whether text can be a method or the name of a header.
func isToken(text string) bool {
	return !strings.ContainsFunc(text, func(r rune) bool {
		return !isAlphanumeric(r) && !strings.ContainsRune("!#$%&'*+-.^_`|~", r)
	})
}
