package api

// Observation is what Docker or systemd says about a service on one host.
type Observation struct {
	// Release is what runs. If a container has another image than the last install, it is the tag of
	// that image. It is "" if nothing runs, or if that is not known.
	Release     string       `json:"release,omitempty"`
	Parts       []Part       `json:"parts,omitempty"`       // sorted by name
	Differences []Difference `json:"differences,omitempty"` // the worst first
}

// Part is a container of a release, or the unit of a service.
type Part struct {
	Name  string `json:"name"` // of the Compose service, or of the unit
	Image string `json:"image,omitempty"`
	State string `json:"state"` // in the words of Docker or systemd, or "missing"
}

// Difference is one way in which a host differs from its last install.
type Difference struct {
	Code DifferenceCode `json:"code"`
	Part string         `json:"part,omitempty"` // Part.Name
	Text string         `json:"text"`           // a clause, such as "the container of worker is stopped"
	// Age is how long the part has differed without a break, in any way.
	Age Duration `json:"age_seconds"`
}

// DifferenceCode is the kind of a Difference.
type DifferenceCode string

// The values of DifferenceCode.
const (
	DifferenceImage     DifferenceCode = "wrong-image"
	DifferenceMissing   DifferenceCode = "missing"
	DifferenceStopped   DifferenceCode = "stopped"
	DifferenceCrashing  DifferenceCode = "crashing"  // twice in five minutes
	DifferenceUnhealthy DifferenceCode = "unhealthy" // by its HEALTHCHECK
	DifferenceOneShot   DifferenceCode = "one-shot-failed"
	DifferenceStale     DifferenceCode = "not-restarted" // the unit has run since before the install

	// DifferenceTolerated need not be a fault of the release: a container was unhealthy before the install,
	// or keeps exiting with 0, or a one-shot has failed in a rollback, an undo or a repair.
	DifferenceTolerated DifferenceCode = "tolerated"
	DifferenceStarting  DifferenceCode = "starting"  // its HEALTHCHECK has no verdict, or a one-shot still runs
	DifferenceUnknown   DifferenceCode = "not-known" // Docker or the installer does not answer
)

// Fails reports whether a host with this difference does not run its release.
func (c DifferenceCode) Fails() bool {
	return c != DifferenceTolerated && c != DifferenceStarting && c != DifferenceUnknown
}

// Failure returns the first difference that fails, or nil. o may be nil.
func (o *Observation) Failure() *Difference { return o.first(DifferenceCode.Fails) }

// Find returns the first difference with a code, or nil. o may be nil.
func (o *Observation) Find(code DifferenceCode) *Difference {
	return o.first(func(c DifferenceCode) bool { return c == code })
}

func (o *Observation) first(matches func(DifferenceCode) bool) *Difference {
	if o == nil {
		return nil
	}
	for i := range o.Differences {
		if matches(o.Differences[i].Code) {
			return &o.Differences[i]
		}
	}
	return nil
}
