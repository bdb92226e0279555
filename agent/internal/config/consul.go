package config

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// This file reads the keys of Consul's agent files. Each key gets a warning or an error, so that
// nothing is lost silently. The keys are applied after all files, because an address is made of
// several keys, and because gossip's own settings win.

// consulValue is a value of a key that only Consul has.
type consulValue struct {
	entry
	file string
	rule *consulRule
	rank int

	result string // follows the key in the message
	failed bool
}

// consulFiles is what the loader has found of Consul's keys.
type consulFiles struct {
	values []*consulValue // in the order of the files
	shared []string       // keys of consulShared
	token  string         // file and line of the first definition with a token
	notes  []string       // warnings that hold even if the files have errors
}

// take collects an entry if its key is Consul's only. Unknown keys inside it are errors.
func (f *consulFiles) take(file string, e entry, errs *Errors) bool {
	key := strings.ToLower(e.key)
	if slices.Contains(strings.Fields(consulShared), key) && !slices.Contains(f.shared, key) {
		f.shared = append(f.shared, key)
	}
	if f.token == "" && isDefinition(key) && hasToken(e.value) {
		f.token = fmt.Sprintf("'%s' line %d", file, e.line)
	}
	if !isConsulKey(key) {
		return false
	}
	var walk func(path string, value any, outer *consulRule)
	walk = func(path string, value any, outer *consulRule) {
		name := key + strings.ToLower(path)
		rule, rank, group := consulRuleOf(name)
		rule = cmp.Or(rule, outer)
		if !isPlain(name) {
			name = strconv.Quote(name)
		}
		object, isObject := value.(map[string]any)
		blocks, isList := value.([]any)
		switch line := e.lineOf(path); {
		case value == nil:
		case group && isObject:
			for _, inner := range sortedKeys(object) {
				walk(path+"."+inner, object[inner], rule)
			}
		case group && isList: // repeated blocks
			for _, block := range blocks {
				walk(path, block, rule)
			}
		case group:
			errs.add(&entryError{line, fmt.Errorf("'%s' expected an object, got %s", name, describe(value))})
		case rule == nil:
			errs.add(&entryError{line, fmt.Errorf("invalid keys: %s (no such setting)", name)})
		default:
			f.values = append(f.values, &consulValue{
				entry: entry{key: name, line: line, value: value},
				file:  file,
				rule:  rule,
				rank:  rank,
			})
		}
	}
	walk("", e.value, nil)
	return true
}

// hasToken reports whether definitions of services or checks have Consul's field token.
func hasToken(value any) bool {
	if list, ok := value.([]any); ok {
		return slices.ContainsFunc(list, hasToken)
	}
	object, _ := value.(map[string]any)
	for key, item := range object {
		if strings.EqualFold(key, "token") && !isOff(item) || isDefinition(key) && hasToken(item) {
			return true
		}
	}
	return false
}

func (v *consulValue) report(format string, args ...any) { v.result = fmt.Sprintf(format, args...) }

func (v *consulValue) fail(format string, args ...any) {
	v.report(format, args...)
	v.failed = true
}

// last returns the value that counts for a key, or nil.
func (f *consulFiles) last(key string) *consulValue {
	for _, v := range slices.Backward(f.values) {
		if v.key == key {
			return v
		}
	}
	return nil
}

// applyConsul applies and reports the keys that take has collected.
func (l *loader) applyConsul() {
	f := &l.consul
	if f.token != "" {
		l.note("%s: the token of a service or check is not used: definitions in files need none", f.token)
	}
	if len(f.values) == 0 {
		l.checkConsulSeeds()
		return
	}
	latest := map[string]*consulValue{}
	for _, v := range f.values {
		latest[v.key] = v
	}
	l.consulListeners()
	winners := map[string]*consulValue{} // by setting
	for _, v := range slices.SortedFunc(slices.Values(f.values), func(a, b *consulValue) int { return b.rank - a.rank }) {
		winner := winners[v.rule.setting]
		switch {
		case v.rule.unused != "":
			v.report("is not used: %s", v.rule.unused)
		case v.rule.refused != "" && isOff(v.value):
			v.report("is off, and not needed")
		case v.rule.refused != "":
			v.fail("is not supported: %s; then remove the key", v.rule.refused)
		case latest[v.key] != v:
			v.report("is not used: a later value replaces it")
		case v.rule.address:
			v.result = cmp.Or(v.result, "is not used: no listener needs it")
		case v.value == "":
			v.report("is empty, and not needed")
		case winner != nil && !accumulates(v.rule.setting):
			v.report("is not used: %s replaces it", winner.key)
		default:
			l.translate(v)
			winners[v.rule.setting] = v
		}
	}
	for _, v := range f.values {
		if v.failed {
			l.errs.add(fmt.Errorf("error decoding '%s': line %d: Consul's %s %s", v.file, v.line, v.key, v.result))
		} else {
			l.note("'%s' line %d: Consul's %s %s", v.file, v.line, v.key, v.result)
		}
	}
	l.checkConsulSeeds()
	l.noteConsulDefaults()
}

func (l *loader) note(format string, args ...any) {
	text := "Warning: " + fmt.Sprintf(format, args...)
	l.cfg.warnings = append(l.cfg.warnings, text)
	l.consul.notes = append(l.consul.notes, text)
}

// translate gives a value to the setting of its rule.
func (l *loader) translate(v *consulValue) {
	value := v.value
	ok := true
	if v.rule.adapt != nil {
		value, ok = v.rule.adapt(value)
	}
	if !ok {
		v.fail("cannot be %s", describe(v.value))
		return
	}
	if domain := l.consul.last("domain"); v.key == "alt_domain" && (domain == nil || domain.value == "") {
		value = l.withDefaultDomain(v.value.(string))
	}
	l.setFor(v.rule.setting, value, v)
}

// withDefaultDomain returns the zones for an alt_domain, which Consul serves beside "consul.".
func (l *loader) withDefaultDomain(alt string) []any {
	isDefault := func(zone string) bool { return strings.EqualFold(strings.TrimSuffix(zone, "."), "consul") }
	if isDefault(alt) || isDefault(l.cfg.DNSZone) || slices.ContainsFunc(l.cfg.DNS.AltZones, isDefault) {
		return []any{alt}
	}
	return []any{"consul.", alt}
}

// accumulates reports whether a further value of a setting is added to the earlier ones.
func accumulates(key string) bool {
	s, _ := find(key)
	switch s.field(new(Config)).(type) {
	case *[]string, *map[string]string:
		return true
	}
	return false
}

// setFor sets a setting to a value that was made of Consul's keys, unless a file has set it.
func (l *loader) setFor(key string, value any, from ...*consulValue) {
	s, _ := find(key)
	converted, err := s.convert(entry{key: key, value: value})
	text, _ := json.Marshal(value) // the value comes from JSON or HCL
	result := fmt.Sprintf("is read as %s = %s", key, text)
	switch origin := l.origins[key]; {
	case err != nil:
		from[0].fail("is not valid: %v", err)
		return
	case origin != "" && !accumulates(key):
		result = fmt.Sprintf("is not used for %s, which is set in %s", key, origin)
	default:
		s.set(&l.cfg, converted)
		l.origins[key] = fmt.Sprintf("'%s' line %d", from[0].file, from[0].line)
		if key == "encrypt_key" {
			result = "is read as encrypt_key; if you have rotated Consul's key, this one may be retired"
		}
	}
	for _, v := range from {
		if !v.failed {
			v.result = strings.TrimPrefix(v.result+", and "+result, ", and ")
		}
	}
}

var templateAction = regexp.MustCompile(`(?s){{.*?}}`)

// consulListeners makes HOST:PORT of client_addr, addresses and ports.
func (l *loader) consulListeners() {
	for _, listener := range []struct {
		name string
		port float64 // Consul's default; not positive means off
	}{{"http", 8500}, {"https", -1}, {"dns", 8600}} {
		hosts := []string{"127.0.0.1"}
		port := listener.port
		var from []*consulValue
		if v := l.consul.last("ports." + listener.name); v != nil {
			var ok bool
			if port, ok = v.value.(float64); !ok {
				v.fail("must be a number, not %s", describe(v.value))
				continue
			}
			from = append(from, v)
		}
		if v := cmp.Or(l.consul.last("addresses."+listener.name), l.consul.last("client_addr")); v != nil && port > 0 {
			text, _ := v.value.(string)
			hosts = slices.DeleteFunc(splitOutsideTemplates(text, " \t\r\n"), func(host string) bool {
				return host == ""
			})
			if len(hosts) == 0 || len(hosts) > 1 && listener.name != "dns" {
				v.fail("must be one address; for loopback and the network, use 0.0.0.0")
				continue
			}
			from = append(from, v)
		}
		if len(from) > 0 {
			for i, host := range hosts {
				hosts[i] = listenerAddr(host, port)
			}
			l.setFor(listener.name+"_addr", strings.Join(hosts, ","), from...)
		}
	}
}

func listenerAddr(host string, port float64) string {
	if ip, err := netip.ParseAddr(host); err == nil && ip.Is6() {
		host = "[" + host + "]"
	}
	switch {
	case port <= 0:
		return ""
	case strings.HasPrefix(host, "unix://"):
		return host
	}
	return fmt.Sprintf("%s:%v", host, port)
}

// checkConsulSeeds reports malformed seeds, and those that only Consul can use.
// It does not print them, because those of a cloud can contain secrets.
func (l *loader) checkConsulSeeds() {
	ports := []float64{8301}
	if v := l.consul.last("ports.serf_lan"); v != nil {
		port, _ := v.value.(float64)
		ports = append(ports, port)
	}
	_, own, _ := SplitHostPort(l.cfg.Bind, DefaultBindPort) // Addresses reports the error
	consuls := len(l.consul.values) > 0
	for _, key := range []string{"start_join", "retry_join"} {
		s, _ := find(key)
		for i, text := range s.value(&l.cfg).([]string) {
			var problem string
			seed, err := ParseSeed(text, own)
			switch {
			case !IsSeedList(text) && strings.Contains(text, "provider="):
				problem = "is Consul's cloud auto-join: write exec=COMMAND or srv=NAME (docs/hosts.md)"
			case consuls && seed.Port != 0 && seed.Port != own && slices.Contains(ports, float64(seed.Port)):
				problem = fmt.Sprintf("has the port %d of Consul's agents, which gossip agents must not join: remove the port", seed.Port)
			case err != nil && !IsSeedList(text):
				l.note("seed %d of %s cannot be joined: write HOST or HOST:PORT, with a port up to 65535", i+1, key)
				continue
			default:
				continue
			}
			if consuls {
				l.errs.add(fmt.Errorf("seed %d of %s %s", i+1, key, problem))
			} else { // as in Serf, a wrong seed only fails its join
				l.note("seed %d of %s %s", i+1, key, problem)
			}
		}
	}
}

// noteConsulDefaults reports the keys of both programs, and what Consul did without a key.
func (l *loader) noteConsulDefaults() {
	if shared := l.consul.shared; len(shared) > 0 {
		l.note("these keys of Consul are read under the same name: %s", strings.Join(slices.Sorted(slices.Values(shared)), ", "))
	}
	if origin := l.origins["data_dir"]; origin != "" {
		l.note("%s: the agent reads none of Consul's data in data_dir, and needs the right to write there", origin)
	}
	if origin := l.origins["protocol"]; origin != "" {
		l.note("%s: protocol is the version of Serf's protocol here, not of Consul's: remove the key", origin)
	}
	if len(l.cfg.DNS.AltZones) == 0 && l.cfg.DNSAddr != "" {
		l.note(`to answer Consul's DNS names, set dns_alt_zones = ["consul."]`)
	}
	if l.cfg.EncryptKey == "" && l.cfg.KeyringFile == "" && !Invited(l.cfg) {
		l.note("the files set no encryption key, and the agent does not read Consul's keyring: set keyring_file")
	}
	open := func(addr string) bool {
		ap, err := netip.ParseAddrPort(addr)
		return addr != "" && !strings.HasPrefix(addr, "unix://") && (err != nil || !ap.Addr().IsLoopback())
	}
	if len(l.cfg.DNS.Recursors) > 0 && l.cfg.DNS.RecursorClients == "" && slices.ContainsFunc(SplitDNSAddr(l.cfg.DNSAddr), open) {
		l.note("unlike in Consul, only clients on loopback may use the recursors: list other networks in dns_recursor_clients")
	}
	if (open(l.cfg.HTTPAddr) || open(l.cfg.HTTPSAddr)) && l.cfg.TokensFile == "" && !l.cfg.ClusterTokens {
		l.note("unlike in Consul, HTTP clients on other hosts always need a token or a certificate: set tokens_file")
	}
	if l.cfg.DefaultLevel == "" && l.cfg.RPCAuth == "" && l.cfg.RPCAddr == DefaultRPCAddr && (l.cfg.HTTPAddr == "" || strings.HasPrefix(l.cfg.HTTPAddr, "unix://")) {
		l.note("every user of this host can control the agent through rpc_addr, which Consul does not have: make it a Unix socket, or set default_level")
	}
}
