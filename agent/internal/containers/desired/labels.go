package desired

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/service"
)

// The labels are those of Registrator: SERVICE_KEY for all ports, and SERVICE_PORT_KEY for one.
const labelPrefix = "SERVICE_"

// invalidName is the service of an instance whose own name is refused. So 'gossip status' shows the
// mistake, and no real service gets a critical instance.
const invalidName = "invalid-container-label"

const defaultInterval = "2s"

// checkKinds are the keys that choose the check of a port.
var checkKinds = []string{"check_grpc", "check_http", "check_https", "check_tcp"}

// Offer is what the labels of a container ask for.
type Offer struct {
	Instances []Instance
	Skipped   string // why there are none
}

// NoName is Offer.Skipped for a container that does not ask for an instance.
const NoName = "it has no label " + labelPrefix + "NAME"

// HasLabels reports whether one of the labels may be meant for gossip.
func HasLabels(labels map[string]string) bool {
	for key := range labels {
		if strings.HasPrefix(key, labelPrefix) {
			return true
		}
	}
	return false
}

// label is a label as the user has written it.
type label struct{ name, value string }

// labels are those for one port or for all, by the key in lower case, such as "check_http".
type labels map[string]label

// Read returns the instances that an inspected container asks for. member is the address of the agent.
func Read(c *Container, member netip.Addr) Offer {
	if c.Config.Labels["com.docker.compose.oneoff"] == "True" {
		return Offer{Skipped: "it is from 'docker compose run'"}
	}

	general, byPort := c.ownLabels()
	labelled := slices.Collect(maps.Keys(byPort))
	published := c.published(labelled)

	offer := Offer{Skipped: NoName}
	if c.inherits(labelPrefix + "NAME") {
		offer.Skipped += " of its own"
	}
	for _, port := range candidates(published, labelled) {
		hasSiblings := len(published) > 1 && published[port+"/tcp"]
		all := merge(general, byPort[port], port, hasSiblings)
		switch {
		case all["name"].value == "":
			// The port does not ask for an instance.
		case all["ignore"].value != "":
			offer.Skipped = "it has the label " + all["ignore"].name
		default:
			offer.Instances = append(offer.Instances, c.instance(port, all, member))
		}
	}

	// Only the ID can still be invalid.
	if slices.ContainsFunc(offer.Instances, func(i Instance) bool { return i.Refused != "" && i.validate() != nil }) {
		return Offer{Skipped: "its name is too long for the ID of an instance"}
	}
	if len(offer.Instances) > 0 {
		offer.Skipped = ""
	}
	return offer
}

// ownLabels returns the labels for all ports, and those for single ports. It leaves out those that
// equal the image's, or any image could claim any service.
func (c *Container) ownLabels() (general labels, byPort map[string]labels) {
	general = labels{}
	byPort = map[string]labels{}
	for _, name := range slices.Sorted(maps.Keys(c.Config.Labels)) {
		key, ours := strings.CutPrefix(name, labelPrefix)
		if !ours || c.inherits(name) {
			continue
		}

		value := c.Config.Labels[name]
		key = strings.ToLower(key)
		digits, rest, found := strings.Cut(key, "_")
		number, err := strconv.ParseUint(digits, 10, 32)
		if !found || err != nil {
			general[key] = label{name, value}
			continue
		}
		port := strconv.FormatUint(number, 10)
		if byPort[port] == nil {
			byPort[port] = labels{}
		}
		byPort[port][rest] = label{name, value}
	}
	return general, byPort
}

// inherits reports whether the image has a label of the container, with the same value.
func (c *Container) inherits(name string) bool {
	value, found := c.ImageLabels[name]
	return found && value == c.Config.Labels[name]
}

// Ignored names the settings that Registrator would use, but that have no effect here. It may be "".
func (c *Container) Ignored() string {
	var variables, inherited, notes []string
	for _, name := range c.Config.Env {
		if strings.HasPrefix(string(name), labelPrefix) {
			variables = append(variables, string(name))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(c.Config.Labels)) {
		if strings.HasPrefix(name, labelPrefix) && c.inherits(name) {
			inherited = append(inherited, name)
		}
	}

	if len(variables) > 0 {
		notes = append(notes, "variables do not count: "+strings.Join(variables, ", "))
	}
	if len(inherited) > 0 {
		notes = append(notes, "labels that equal the image's do not count: "+strings.Join(inherited, ", "))
	}
	return strings.Join(notes, "; ")
}

// merge returns the labels that apply to a port. Its own ones win, and its kind of check replaces any other.
func merge(general, own labels, port string, hasSiblings bool) labels {
	all := maps.Clone(general)
	if name := all["name"]; name.value != "" && hasSiblings {
		all["name"] = label{name.name, name.value + "-" + port}
	}
	if slices.ContainsFunc(checkKinds, func(kind string) bool { return own[kind].value != "" }) {
		for _, kind := range checkKinds {
			delete(all, kind)
		}
	}
	maps.Copy(all, own)
	return all
}

// instance returns the instance for a port. After a mistake in the labels, it is a refused one.
func (c *Container) instance(port string, all labels, member netip.Addr) Instance {
	i := Instance{
		ID:   idPrefix + c.ShortName() + ":" + port,
		Name: all["name"].value,
		Meta: map[string]string{definition.ProcessMeta: c.Process},
	}
	if err := validatePart(definition.Service{Name: i.Name}); err != nil {
		i.Name = invalidName
		return i.Refuse(all["name"].mistake(err).Error())
	}

	// A container that has exited has no port of the host any more, and needs no check of one.
	var endpoint netip.AddrPort
	if c.Process != "" {
		var err error
		if endpoint, err = c.endpoint(port, member); err != nil {
			return i.Refuse(err.Error())
		}
		i.Port = endpoint.Port()
		i.addr = endpoint.Addr()
		if !c.hasFixedPort(port, i.Port) {
			i.Meta[service.MetaDynamicPort] = "true"
		}
		if endpoint.Addr() != member {
			i.Address = endpoint.Addr().String()
		}
	}

	if err := i.addTagsAndMeta(all); err != nil {
		return i.Refuse(err.Error())
	}
	check, err := all.check(endpoint)
	if err != nil {
		return i.Refuse(err.Error())
	}
	if c.Process == "" {
		check = nil
	}

	i.define(check)
	if err := i.validate(); err != nil {
		return i.Refuse("the labels are not valid: " + err.Error())
	}
	return i
}

// addTagsAndMeta applies the labels that do not describe the check. Errors do not repeat the value of a
// refused label, which may be a command with a password.
func (i *Instance) addTagsAndMeta(all labels) error {
	for _, key := range slices.Sorted(maps.Keys(all)) {
		l := all[key]
		var err error
		switch {
		case key == "name", key == "ignore", key == "check_interval", key == "check_timeout", slices.Contains(checkKinds, key):
			// Other functions read these.
		case key == "tags":
			i.Tags = splitTags(l.value)
			err = validatePart(definition.Service{Tags: i.Tags})
		case key == "id":
			err = errors.New("the ID comes from the name of the container; remove the label")
		case strings.HasPrefix(key, "check_"):
			err = errors.New("use only CHECK_HTTP, CHECK_HTTPS, CHECK_TCP, CHECK_GRPC, CHECK_INTERVAL and CHECK_TIMEOUT; " +
				"for a command, give the container a HEALTHCHECK")
		case key != service.MetaPreferZone && (strings.HasPrefix(key, "gossip-") || strings.HasPrefix(key, "gossip_")):
			err = errors.New("of gossip's own keys, a label may set only " + service.MetaPreferZone + ", with hyphens")
		default:
			i.Meta[key] = l.value
			err = validatePart(definition.Service{Meta: map[string]string{key: l.value}})
		}
		if err != nil {
			return l.mistake(err)
		}
	}
	return nil
}

// splitTags splits a text at its commas, except those behind a backslash.
func splitTags(text string) (tags []string) {
	for text != "" {
		end := 0
		for end < len(text) && (text[end] != ',' || strings.HasSuffix(text[:end], `\`)) {
			end++
		}
		if tag := strings.TrimSpace(text[:end]); tag != "" {
			tags = append(tags, strings.ReplaceAll(tag, `\,`, ","))
		}
		text = strings.TrimPrefix(text[end:], ",")
	}
	return tags
}

// check returns the check of an endpoint, in the form of a configuration file. No label can make it
// run a command, or contact another host.
func (all labels) check(endpoint netip.AddrPort) (map[string]any, error) {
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
		check["http"] = "https://" + endpoint.String() + l.value
		check["redirects"] = definition.RedirectsLocal
		check["tls_skip_verify"] = true // a certificate does not name the address of the host
	case "check_grpc":
		check["grpc"] = endpoint.String()
	default:
		check["tcp"] = strconv.Itoa(int(endpoint.Port()))
	}
	return check, nil
}

// mistake returns an error that names the label.
func (l label) mistake(err error) error {
	return fmt.Errorf("the label %s is refused: %w", definition.Printable(l.name), err)
}

// validatePart applies the agent's rules to a name, to tags, or to meta.
func validatePart(s definition.Service) error {
	s.ID = "part"
	if s.Name == "" {
		s.Name = s.ID
	}
	s.Complete()
	err := s.Validate()
	if field, ok := errors.AsType[*definition.FieldError](err); ok {
		return field.Err
	}
	return err
}
