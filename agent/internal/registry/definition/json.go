package definition

import (
	"encoding/json"
	"time"
)

// plainService is a Service without its methods.
type plainService Service

// serviceJSON tells a keep_critical of 0 from none, and reads the field "exact".
type serviceJSON struct {
	plainService
	Keep  *time.Duration `json:"keep_critical,omitempty"`
	Exact *Texts         `json:"exact,omitempty"`
}

// MarshalJSON writes KeepNever as a keep_critical of 0.
func (s Service) MarshalJSON() ([]byte, error) {
	form := serviceJSON{plainService: plainService(s)}
	if s.KeepNever || s.KeepCritical != 0 {
		form.Keep = &s.KeepCritical
	}
	return json.Marshal(form)
}

// UnmarshalJSON reads the result of MarshalJSON of each release.
func (s *Service) UnmarshalJSON(data []byte) error {
	form := serviceJSON{plainService: plainService(*s)}
	if err := json.Unmarshal(data, &form); err != nil {
		return err
	}
	*s = Service(form.plainService)
	if form.Exact != nil {
		s.Tags = form.Exact.Tags
		s.Meta = form.Exact.Meta
	}
	if form.Keep != nil {
		s.KeepCritical = *form.Keep
		s.KeepNever = *form.Keep == 0
	}
	return nil
}
