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
	rank int // position of the key in consulRules; of two keys for a setting, the higher rank wins

	result string // what happened to the value; follows the key in the message
	failed bool   // the message is an error, not a warning
}

// consulFiles is what the loader has found of Consul's keys.
type consulFiles struct {
	values []*consulValue // in the order of the files
	shared []string       // keys of consulShared
	token  string         // file and line of the first definition with a token
	notes  []string       // warnings that hold even if the files have errors

	dataDirFile string // the last file that sets data_dir
}

// collect examines a top-level entry of a file that may have been written for Consul. If only Consul
// has the entry's key, collect saves the values for applyConsul and returns true. Unknown keys
// inside such an entry are errors.
func (f *consulFiles) collect(file string, e entry, errs *Errors) bool {
	key := strings.ToLower(e.key)

	// Remember for later warnings which keys exist in both programs, and where the first service or
	// check with a token is.
	if slices.Contains(strings.Fields(consulShared), key) && !slices.Contains(f.shared, key) {
		f.shared = append(f.shared, key)
	}
	if key == "data_dir" {
		f.dataDirFile = file
	}
	if f.token == "" && isDefinition(key) && hasToken(e.value) {
		f.token = fmt.Sprintf("'%s' line %d", file, e.line)
	}

	if !isConsulKey(key) {
		return false
	}
	f.collectValue(file, e, "", e.value, nil, errs)
	return true
}

// collectValue saves one value of the entry e, together with the rule that says how to translate it.
// path is the place of the value in the entry, such as ".http" in "ports", or "" for the whole entry.
// A key without a rule of its own inherits outerRule, the rule of the enclosing key.
func (f *consulFiles) collectValue(file string, e entry, path string, value any, outerRule *consulRule, errs *Errors) {
	if value == nil {
		return // null means that the key is not given
	}

	name := strings.ToLower(e.key) + strings.ToLower(path)
	rule, rank, isGroup := consulRuleOf(name)
	rule = cmp.Or(rule, outerRule)
	if !isPrintable(name) {
		name = strconv.Quote(name)
	}
	line := e.lineOf(path)

	// A group, such as "ports", only contains other keys. Each of them is saved separately.
	if isGroup {
		switch group := value.(type) {
		case map[string]any:
			for _, inner := range sortedKeys(group) {
				f.collectValue(file, e, path+"."+inner, group[inner], rule, errs)
			}
		case []any: // repeated blocks
			for _, block := range group {
				f.collectValue(file, e, path, block, rule, errs)
			}
		default:
			errs.add(&entryError{line, fmt.Errorf("'%s' expected an object, got %s", name, describe(value))})
		}
		return
	}

	if rule == nil {
		errs.add(&entryError{line, fmt.Errorf("invalid keys: %s (no such setting)", name)})
		return
	}
	f.values = append(f.values, &consulValue{
		entry: entry{key: name, line: line, value: value},
		file:  file,
		rule:  rule,
		rank:  rank,
	})
}

// hasToken reports whether definitions of services or checks have Consul's field token.
func hasToken(value any) bool {
	if list, ok := value.([]any); ok {
		return slices.ContainsFunc(list, hasToken)
	}
	object, _ := value.(map[string]any)
	for key, item := range object {
		if strings.EqualFold(key, "token") && !isOff(item) {
			return true
		}
		if isDefinition(key) && hasToken(item) {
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

// applyConsul translates the collected keys of Consul into settings, after all files are read. Each
// key gets a warning or an error with its result. The seeds are checked even without such keys.
func (l *loader) applyConsul() {
	f := &l.consul
	if f.token != "" {
		l.note("%s: the token of a service or check is not used: definitions in files need none", f.token)
	}
	if len(f.values) == 0 {
		l.checkConsulSeeds()
		return
	}

	l.translateListeners()
	l.translateKeys()

	// Report the results in the order of the files.
	for _, v := range f.values {
		if v.failed {
			l.errs.add(fmt.Errorf("error decoding '%s': line %d: Consul's %s %s", v.file, v.line, v.key, v.result))
		} else {
			l.note("'%s' line %d: Consul's %s %s", v.file, v.line, v.key, v.result)
		}
	}
	l.checkConsulSeeds()
}

// translateKeys translates each collected key of Consul into a setting, or records why the key is not
// used. translateListeners must have run, because it handles the keys that make up listen addresses.
func (l *loader) translateKeys() {
	// Several files may have the same key. Only its last value is used.
	lastOfKey := map[string]*consulValue{}
	for _, v := range l.consul.values {
		lastOfKey[v.key] = v
	}

	// Different keys of Consul can map to the same setting. Then the key with the highest rank (its
	// position in consulRules) wins, unless the setting is a list or a map, which accumulates values.
	byRank := slices.SortedFunc(slices.Values(l.consul.values), func(a, b *consulValue) int { return b.rank - a.rank })
	winnerOfSetting := map[string]*consulValue{}
	for _, v := range byRank {
		winner := winnerOfSetting[v.rule.setting]
		switch {
		case v.rule.unused != "":
			v.report("is not used: %s", v.rule.unused)
		case v.rule.refused != "" && isOff(v.value):
			v.report("is off, and not needed")
		case v.rule.refused != "":
			v.fail("is not supported: %s; then remove the key", v.rule.refused)
		case lastOfKey[v.key] != v:
			v.report("is not used: a later value replaces it")
		case v.rule.address: // part of a listen address; has a result if translateListeners used it
			v.result = cmp.Or(v.result, "is not used: no listener needs it")
		case v.value == "":
			v.report("is empty, and not needed")
		case winner != nil && !accumulates(v.rule.setting):
			v.report("is not used: %s replaces it", winner.key)
		default:
			l.translate(v)
			winnerOfSetting[v.rule.setting] = v
		}
	}
}

// note adds a warning that is shown even if the files have errors.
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

	domain := l.consul.last("domain")
	usesDefaultDomain := domain == nil || domain.value == ""
	if v.key == "alt_domain" && usesDefaultDomain {
		value = l.withDefaultDomain(v.value.(string))
	}
	l.setFromConsul(v.rule.setting, value, v)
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
	s, _ := findSetting(key)
	switch s.field(new(Config)).(type) {
	case *[]string, *map[string]string:
		return true
	}
	return false
}

// setFromConsul sets a setting to a value that was made of the Consul keys in from, and records the result
// in each of them. If a file has gossip's own key, that wins; only lists and maps are merged.
func (l *loader) setFromConsul(key string, value any, from ...*consulValue) {
	s, _ := findSetting(key)

	converted, err := s.convert(entry{key: key, value: value})
	if err != nil {
		from[0].fail("is not valid: %v", err)
		return
	}

	text, _ := json.Marshal(value) // the value comes from JSON or HCL
	result := fmt.Sprintf("is read as %s = %s", key, text)
	if origin := l.origins[key]; origin != "" && !accumulates(key) {
		result = fmt.Sprintf("is not used for %s, which is set in %s", key, origin)
	} else {
		s.set(&l.cfg, converted)
		l.origins[key] = fmt.Sprintf("'%s' line %d", from[0].file, from[0].line)
		if key == "encrypt_key" { // the message must not contain the secret
			result = "is read as encrypt_key; if you have rotated Consul's key, this one may be retired"
		}
	}

	// A key such as client_addr is part of several settings, so its results are joined.
	for _, v := range from {
		if !v.failed {
			if v.result != "" {
				v.result += ", and "
			}
			v.result += result
		}
	}
}

var templateAction = regexp.MustCompile(`(?s){{.*?}}`)

// translateListeners sets http_addr, https_addr and dns_addr from Consul's keys.
func (l *loader) translateListeners() {
	l.translateListener("http", 8500)
	l.translateListener("https", -1) // off by default
	l.translateListener("dns", 8600)
}

// translateListener combines Consul's client_addr, addresses.NAME and ports.NAME into the setting
// NAME_addr. If the files have none of them, the setting does not change. defaultPort is Consul's
// default. A port of 0 or less turns the listener off.
func (l *loader) translateListener(name string, defaultPort float64) {
	var from []*consulValue // the keys that make up the address

	port := defaultPort
	if v := l.consul.last("ports." + name); v != nil {
		number, ok := v.value.(float64)
		if !ok {
			v.fail("must be a number, not %s", describe(v.value))
			return
		}
		port = number
		from = append(from, v)
	}

	// The listener's own address wins over client_addr. Only DNS can have several addresses.
	hosts := []string{"127.0.0.1"}
	address := cmp.Or(l.consul.last("addresses."+name), l.consul.last("client_addr"))
	if address != nil && port > 0 {
		text, _ := address.value.(string)
		hosts = splitOutsideTemplates(text, " \t\r\n")
		hosts = slices.DeleteFunc(hosts, func(host string) bool { return host == "" })
		tooMany := len(hosts) > 1 && name != "dns"
		if len(hosts) == 0 || tooMany {
			address.fail("must be one address; for loopback and the network, use 0.0.0.0")
			return
		}
		from = append(from, address)
	}

	if len(from) == 0 {
		return
	}
	for i, host := range hosts {
		hosts[i] = listenerAddr(host, port)
	}
	l.setFromConsul(name+"_addr", strings.Join(hosts, ","), from...)
}

// listenerAddr returns HOST:PORT or unix://PATH, or "" if the port turns the listener off.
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

// checkConsulSeeds checks the seeds, which are the addresses in start_join and retry_join. A malformed
// seed gets a warning. A seed that only Consul can use is an error if the files have Consul's keys,
// and otherwise a warning. The messages give only the position of a seed, because the seed for a
// cloud can contain secrets.
func (l *loader) checkConsulSeeds() {
	// Consul's agents gossip on their default port, or on ports.serf_lan.
	consulPorts := []float64{8301}
	if v := l.consul.last("ports.serf_lan"); v != nil {
		port, _ := v.value.(float64)
		consulPorts = append(consulPorts, port)
	}
	_, ownPort, _ := SplitHostPort(l.cfg.Bind, DefaultBindPort) // Addresses reports the error
	hasConsulKeys := len(l.consul.values) > 0

	reportConsulOnly := func(key string, position int, problem string) {
		if hasConsulKeys {
			l.errs.add(fmt.Errorf("seed %d of %s %s", position, key, problem))
		} else { // as in Serf, a wrong seed only fails its join
			l.note("seed %d of %s %s", position, key, problem)
		}
	}

	for _, key := range []string{"start_join", "retry_join"} {
		s, _ := findSetting(key)
		for i, text := range s.value(&l.cfg).([]string) {
			if IsSeedList(text) {
				continue // checkSeeds validates exec=COMMAND and srv=NAME
			}

			seed, err := ParseSeed(text, ownPort)
			hasConsulPort := seed.Port != 0 && seed.Port != ownPort && slices.Contains(consulPorts, float64(seed.Port))
			switch {
			case strings.Contains(text, "provider="):
				reportConsulOnly(key, i+1, "is Consul's cloud auto-join: write exec=COMMAND or srv=NAME (docs/reference/agent/seeds.md)")
			case hasConsulKeys && hasConsulPort:
				reportConsulOnly(key, i+1, fmt.Sprintf("has the port %d of Consul's agents, "+
					"which gossip agents must not join: remove the port", seed.Port))
			case err != nil:
				l.note("seed %d of %s cannot be joined: write HOST or HOST:PORT, with a port up to 65535", i+1, key)
			}
		}
	}
}

// noteConsulDefaults warns a user of Consul's files about what no translated key shows: keys that
// both programs have, and defaults in which gossip differs from Consul. Call it after the flags.
func (l *loader) noteConsulDefaults() {
	if len(l.consul.values) == 0 {
		return
	}

	if shared := l.consul.shared; len(shared) > 0 {
		l.note("these keys of Consul are read under the same name: %s",
			strings.Join(slices.Sorted(slices.Values(shared)), ", "))
	}
	besideConsulKeys := slices.ContainsFunc(l.consul.values, func(v *consulValue) bool {
		return v.file == l.consul.dataDirFile
	})
	if origin := l.origins["data_dir"]; origin != "" && besideConsulKeys {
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

	dnsOpen := slices.ContainsFunc(SplitDNSAddr(l.cfg.DNSAddr), mayBeOpenToNetwork)
	if dnsOpen && len(l.cfg.DNS.Recursors) > 0 && l.cfg.DNS.RecursorClients == "" {
		l.note("unlike in Consul, only clients on loopback may use the recursors: list other networks in dns_recursor_clients")
	}

	httpOpen := mayBeOpenToNetwork(l.cfg.HTTPAddr) || mayBeOpenToNetwork(l.cfg.HTTPSAddr)
	if httpOpen && l.cfg.TokensFile == "" && !l.cfg.ClusterTokens {
		l.note("unlike in Consul, HTTP clients on other hosts always need a token or a certificate: set tokens_file")
	}

	// The files close the HTTP port to the users of this host, but RPC still lets them in.
	httpRestricted := l.cfg.HTTPAddr == "" || strings.HasPrefix(l.cfg.HTTPAddr, "unix://")
	rpcUnprotected := l.cfg.DefaultLevel == "" && l.cfg.RPCAuth == "" && l.cfg.RPCAddr == DefaultRPCAddr
	if httpRestricted && rpcUnprotected {
		l.note("every user of this host can use the agent through rpc_addr, which Consul does not have: " +
			"make it a Unix socket, or set default_level")
	}
}

// mayBeOpenToNetwork reports whether other hosts may reach a listen address. Host names and
// templates count as open.
func mayBeOpenToNetwork(addr string) bool {
	if addr == "" || strings.HasPrefix(addr, "unix://") {
		return false
	}
	addrPort, err := netip.ParseAddrPort(addr)
	return err != nil || !addrPort.Addr().IsLoopback()
}
