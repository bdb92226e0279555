package observe

import (
	"slices"
	"time"
)

// Expected is what the last install of a service has started.
type Expected struct {
	Release string `json:"release"`
	// Began is when the install began to change the host. It is zero for an install by 0.5.0.
	Began time.Time `json:"began,omitzero"`
	// Ended is when it ended, or zero. Earlier crashes of a unit may be those of the release before.
	Ended time.Time `json:"ended,omitzero"`
	// StartTime is how long after Ended a container may need to pass its HEALTHCHECK for the first time.
	StartTime time.Duration `json:"start_time,omitempty"`
	// Lenient means that a failed one-shot is tolerated.
	Lenient bool `json:"lenient,omitempty"`

	Project  string    `json:"project,omitempty"`  // the name of the Compose project
	Services []Service `json:"services,omitempty"` // those that the install has replaced or added
	// Others has the rest of the project, whose differences only warn.
	Others []Service `json:"others,omitempty"`

	Unit string `json:"unit,omitempty"` // in place of a project
	// OtherUnits were named before Unit.
	OtherUnits []string `json:"other_units,omitempty"`
	// Portless means that the service has no port, so that its unit is a worker.
	Portless bool `json:"portless,omitempty"`
}

// Units returns all systemd units of the install.
func (e Expected) Units() []string {
	if e.Unit == "" {
		return nil
	}
	return append(slices.Clip(e.OtherUnits), e.Unit)
}

// WithUnits returns e with the systemd units of an install, which may have none.
func (e Expected) WithUnits(names []string) Expected {
	if last := len(names) - 1; last >= 0 {
		e.Unit = names[last]
		e.OtherUnits = names[:last]
	}
	return e
}

// Service is a Compose service.
type Service struct {
	Name string `json:"name"`
	// Image is set if it has the release. The images of other services are not compared.
	Image    string `json:"image,omitempty"`
	Replicas int    `json:"replicas"`
	// ImageID and Digest identify the build of Image, if it is known. After a change to the image store of
	// containerd, the digest is the ID.
	ImageID string `json:"image_id,omitempty"`
	Digest  string `json:"digest,omitempty"`
	// OneShot means that another service awaits its completion, or that the install has seen it exit with 0
	// without a restart.
	OneShot bool `json:"one_shot,omitempty"`
	// MayEnd marks a service that would be a one-shot if it exited with 0 after the install.
	MayEnd bool `json:"may_end,omitempty"`
	// Worker means that it has the release, and that the check of the service's port does not test it.
	Worker bool `json:"worker,omitempty"`
	// MayAwaitServer means that it may exit until the server of the port works, as an exporter does.
	MayAwaitServer bool `json:"may_await_server,omitempty"`
	// WasUnhealthy means that its HEALTHCHECK had failed before the install.
	WasUnhealthy bool `json:"was_unhealthy,omitempty"`
	// Untested means that its HEALTHCHECK had no verdict before the install.
	Untested bool `json:"untested,omitempty"`
	// Daemon means that it is known to be no one-shot, so an exit with 0 is reported.
	Daemon    bool      `json:"daemon,omitempty"`
	Deviation Deviation `json:"deviation,omitempty"`
}

// Deviation says how a container that an install has kept differs from the release.
type Deviation string

// The values of Deviation.
const (
	OldSettings Deviation = "settings" // until it is recreated
	OtherData   Deviation = "data"     // the same, but a new container would lack its data
	OldFiles    Deviation = "files"    // until it is restarted
	Obsolete    Deviation = "obsolete" // until it is stopped
)
