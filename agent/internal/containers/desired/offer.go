package desired

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/service"
)

// invalidName is the service of an instance whose own name is refused. So 'gossip status' shows the
// mistake, and no real service gets a critical instance.
const invalidName = "invalid-container-label"

// maxInstances limits the instances of one container. Each one costs a check, and a record on every
// member, and one option such as -p 10000-20000:10000-20000 publishes thousands of ports.
const maxInstances = 256

// Offer is what the labels of a container ask for.
type Offer struct {
	Instances []Instance
	Skipped   string   // why there are none
	HiddenBy  []string // the labels of the image that keep a port from its instance
}

// Values of Offer.Skipped.
const (
	noName   = "it has no label " + labelPrefix + "NAME"
	longName = "its name is too long for the ID of an instance"
)

// reading is one run of Read.
type reading struct {
	*Container
	member    netip.Addr
	known     map[string]Registration   // by ID
	relatives map[string][]Registration // those of the container's family, by port

	published map[string]bool // such as "8080/tcp"
	// imageWaits means that the image has labels that count only from the next start.
	imageWaits bool
	// instances counts the published ports that get an instance, and sharingName those that take SERVICE_NAME.
	instances, sharingName int
	hiddenBy               []string
}

// Read returns the instances that an inspected container asks for. member is the address of the agent.
// known is from Host.Known, and matters only after an upgrade: see upgrade.go.
func Read(c *Container, member netip.Addr, known map[string]Registration) Offer {
	if c.Config.Labels["com.docker.compose.oneoff"] == "True" {
		return Offer{Skipped: "it is from 'docker compose run'"}
	}

	r := &reading{Container: c, member: member, known: known, relatives: c.ofFamily(known)}
	wanted, skipped := r.wantedPorts()
	ports := slices.Sorted(maps.Keys(wanted))
	if len(ports) == 0 {
		return Offer{Skipped: skipped, HiddenBy: r.hiddenBy}
	}

	offer := Offer{HiddenBy: r.hiddenBy}
	if len(ports) > maxInstances {
		reason := fmt.Sprintf("the labels ask for %d instances, and a container can have %d; name single ports, as in %s%s_NAME",
			len(ports), maxInstances, labelPrefix, ports[0])
		offer.Instances = []Instance{r.instance(ports[0], wanted[ports[0]]).Refuse(reason)}
	} else {
		for _, port := range ports {
			offer.Instances = append(offer.Instances, r.instance(port, wanted[port]))
		}
	}

	// Only the ID can still be invalid.
	if slices.ContainsFunc(offer.Instances, func(i Instance) bool { return i.Refused != "" && i.validate() != nil }) {
		return Offer{Skipped: longName}
	}
	return offer
}

// wantedPorts returns the labels of each port that gets an instance, and counts these ports. skipped is
// the reason in case there is none.
func (r *reading) wantedPorts() (wanted map[string]labels, skipped string) {
	own, ofImage := r.countingLabels()
	r.imageWaits = len(ofImage) > 0 && r.runsSinceUpgrade()
	if r.imageWaits {
		ofImage = nil
	}

	// Only the user's labels name ports. With host networking, an image could otherwise publish any port.
	labelled := slices.DeleteFunc(slices.Collect(maps.Keys(own)), func(port string) bool { return port == "" })
	r.published = r.publishedPorts(labelled)

	skipped = noName
	if r.inherits(labelPrefix + "NAME") {
		skipped += " of its own"
	}
	wanted = map[string]labels{}
	for _, port := range candidates(r.published, labelled) {
		all := merge(port, own, ofImage)
		switch {
		case all["name"].value == "":
			// The port does not ask for an instance.
		case all["ignore"].value != "":
			skipped = "it has the label " + all["ignore"].name
			if r.inherits(all["ignore"].name) {
				r.hiddenBy = append(r.hiddenBy, all["ignore"].name)
			}
		default:
			wanted[port] = all
			r.count(port, all)
		}
	}

	// If only a label for a range has a name, one instance shows its refusal.
	if _, hasRange := own[""].firstRange(); hasRange && len(wanted) == 0 && own[""]["ignore"].value == "" {
		wanted[noPort] = own[""]
	}
	return wanted, skipped
}

// count counts a port that gets an instance. A label for a port that is not published is a mistake,
// which must not affect the other ports.
func (r *reading) count(port string, all labels) {
	if !r.published[port+"/tcp"] {
		return
	}
	r.instances++
	if all["name"].port == "" {
		r.sharingName++
	}
}

// instance returns the instance for a port. After a mistake in the labels, it is a refused one.
func (r *reading) instance(port string, all labels) Instance {
	i := Instance{
		ID:   definition.ContainerID(r.ShortName(), port),
		Meta: map[string]string{definition.ProcessMeta: r.Process},
	}
	i.Kept = r.keptRules(port, all)

	i.Name = all["name"].value
	sharesName := all["name"].port == "" && r.published[port+"/tcp"] && r.sharingName > 1
	if sharesName || i.Kept.Suffix {
		i.Name += "-" + port
	}
	if i.Name == "" {
		i.Name = invalidName
	} else if err := validatePart(definition.Service{Name: i.Name}); err != nil {
		i.Name = invalidName
		return i.Refuse(all["name"].mistake(err).Error())
	}

	if l, found := all.firstRange(); found && !i.Kept.Range {
		return i.Refuse(l.mistake(fmt.Errorf("a label is for one port or for all, as in %s8080_NAME", labelPrefix)).Error())
	}
	if err := r.complete(&i, port, all); err != nil {
		return i.Refuse(err.Error())
	}
	return i
}

// complete gives an instance its endpoint, tags, meta and check.
func (r *reading) complete(i *Instance, port string, all labels) (err error) {
	// A container that has exited has no port of the host any more, and needs no check of one.
	var at endpoint
	if r.Process != "" {
		if at, err = r.endpoint(port, r.member); err != nil {
			return err
		}
		i.Port = at.Port()
		i.addr = at.Addr()
		if !r.hasFixedPort(port, i.Port) {
			i.Meta[service.MetaDynamicPort] = "true"
		}
		if at.Addr() != r.member {
			i.Address = at.Addr().String()
		}
	}

	if r.sharesRoute(all) && !i.Kept.Route {
		return all["tags"].mistake(fmt.Errorf("the container has %d instances, and a route leads to one port; "+
			"move the route to the label of that port, such as %s%s_TAGS", r.instances, labelPrefix, port))
	}
	if err := i.addTagsAndMeta(all); err != nil {
		return err
	}
	check, err := all.check(at)
	if err != nil {
		return err
	}
	if r.Process == "" {
		check = nil
	}

	i.define(check)
	if err := i.validate(); err != nil {
		return fmt.Errorf("the labels are not valid: %w", err)
	}
	return nil
}

// sharesRoute reports whether a port takes a route from the label for all ports, although the container
// has several instances. A load balancer gives a route to the service that claims it first, which may be
// that of an admin port.
func (r *reading) sharesRoute(all labels) bool {
	return r.instances > 1 && all["tags"].port == "" && hasRoute(splitTags(all["tags"].value))
}

// addTagsAndMeta applies the labels that do not describe the check. Errors do not repeat the value of a
// refused label, which may be a command with a password.
func (i *Instance) addTagsAndMeta(all labels) error {
	for _, key := range slices.Sorted(maps.Keys(all)) {
		l := all[key]
		var err error
		switch {
		case key == "name", key == "ignore", describesCheck(key):
			// Other functions read these.
		case slices.Contains(skippedKeys, key):
			// Container.Ignored names these.
		case key == "tags":
			i.Tags = splitTags(l.value)
			err = validatePart(definition.Service{Tags: i.Tags})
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
