package definition

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/service"
)

// FieldError is a mistake in a definition.
type FieldError struct {
	// Path is the field in the spelling of the object, such as "checks[1].interval". If the field
	// is missing, it is the object that lacks it; "" is the definition itself.
	Path string
	Err  error
}

func (e *FieldError) Error() string {
	if e.Path == "" {
		return e.Err.Error()
	}
	return e.Path + ": " + e.Err.Error()
}

func (e *FieldError) Unwrap() error { return e.Err }

// ServiceFromObject reads a service from the generic form of JSON: nil, bool, float64, string,
// []any and map[string]any. Names of fields are the same with and without underscores, and in upper
// and lower case. The result is complete and valid. If strict is false, unknown fields
// without a value are ignored.
// Mistakes are of type *FieldError.
func ServiceFromObject(object map[string]any, strict bool) (Service, error) {
	s := Service{Weights: Weights{Passing: 1, Warning: 1}}
	r := reader{strict: strict, names: map[string]string{}}
	err := r.object(object, serviceFields(&s), "", "")
	if err == nil {
		_, given := r.names["keepcritical"]
		s.KeepNever = given && s.KeepCritical == 0
		s.Complete()
		err = r.locate(firstError(s.Validate(), s.validateZoneMinimum()))
	}
	if err != nil {
		return Service{}, withName("service", object, err)
	}
	return s, nil
}

// CheckFromObject reads a check that is not inside a service, as ServiceFromObject does.
func CheckFromObject(object map[string]any, strict bool) (Check, error) {
	c := newCheck()
	r := reader{strict: strict, names: map[string]string{}}
	err := r.object(object, checkFields(&c), "", "")
	if err == nil {
		c.Complete()
		err = r.locate(c.Validate())
	}
	if err != nil {
		return Check{}, withName("check", object, err)
	}
	return c, nil
}

// withName adds the name of the definition to an error.
func withName(what string, object map[string]any, err error) error {
	for _, key := range slices.Sorted(maps.Keys(object)) {
		if name, ok := object[key].(string); ok && normalize(key) == "name" && name != "" {
			return fmt.Errorf("%s %q: %w", what, name, err)
		}
	}
	return err
}

func newCheck() Check { return Check{H2PingUseTLS: true} }

// Fields without a place in a definition.
type (
	ignored     struct{}
	scope       struct{} // error unless it is empty or "default"
	unsupported string   // error if the field is not empty
)

const mesh unsupported = "the service mesh is not supported; remove the field"

// serviceFields returns where the value of each field is stored. Names are without underscores.
func serviceFields(s *Service) map[string]any {
	return map[string]any{
		"name":              &s.Name,
		"id":                &s.ID,
		"tags":              &s.Tags,
		"address":           &s.Address,
		"port":              &s.Port,
		"socketpath":        &s.SocketPath,
		"taggedaddresses":   &s.TaggedAddresses,
		"meta":              &s.Meta,
		"weights":           &s.Weights,
		"enabletagoverride": &s.EnableTagOverride,
		"check":             &s.Checks,
		"checks":            &s.Checks,
		"keepcritical":      &s.KeepCritical,
		"token":             ignored{},
		"locality":          ignored{},
		"ports":             unsupported("a service has one port; register one service for each"),
		"kind":              mesh,
		"proxy":             mesh,
		"connect":           mesh,
		"namespace":         scope{},
		"partition":         scope{},
	}
}

// checkFields returns where the value of each field of a check is stored. Names are without underscores.
func checkFields(c *Check) map[string]any {
	return map[string]any{
		"id":                             &c.ID,
		"checkid":                        &c.ID,
		"name":                           &c.Name,
		"notes":                          &c.Notes,
		"serviceid":                      &c.ServiceID,
		"status":                         &c.Status,
		"interval":                       &c.Interval,
		"timeout":                        &c.Timeout,
		"ttl":                            &c.TTL,
		"http":                           &c.HTTP,
		"method":                         &c.Method,
		"header":                         &c.Header,
		"body":                           &c.Body,
		"disableredirects":               &c.DisableRedirects,
		"redirects":                      &c.Redirects,
		"tcp":                            &c.TCP,
		"tcpusetls":                      &c.TCPUseTLS,
		"udp":                            &c.UDP,
		"grpc":                           &c.GRPC,
		"grpcusetls":                     &c.GRPCUseTLS,
		"h2ping":                         &c.H2Ping,
		"h2pingusetls":                   &c.H2PingUseTLS,
		"tlsservername":                  &c.TLSServerName,
		"tlsskipverify":                  &c.TLSSkipVerify,
		"args":                           &c.Args,
		"scriptargs":                     &c.Args,
		"aliasservice":                   &c.AliasService,
		"aliasnode":                      &c.AliasNode,
		"dockercontainerid":              &c.DockerContainerID,
		"shell":                          &c.Shell,
		"osservice":                      &c.OSService,
		"successbeforepassing":           &c.SuccessBeforePassing,
		"failuresbeforewarning":          &c.FailuresBeforeWarning,
		"failuresbeforecritical":         &c.FailuresBeforeCritical,
		"deregistercriticalserviceafter": &c.DeregisterCriticalServiceAfter,
		"outputmaxsize":                  &c.OutputMaxSize,
		"token":                          ignored{},
		"type":                           ignored{}, // the type follows from the other fields
		"namespace":                      scope{},
		"partition":                      scope{},
		"script":                         unsupported(`write args = ["sh", "-c", "COMMAND"]`),
	}
}

// reader reads objects, and remembers how their fields are spelled.
type reader struct {
	strict bool
	// names maps the normalized path of each field that was read, such as "checks[0].tcpusetls", to
	// the path as the user wrote it. Errors of Validate are reported with the user's spelling.
	names map[string]string
}

// normalize returns the name of a field in lower case and without underscores.
func normalize(name string) string { return strings.ToLower(strings.ReplaceAll(name, "_", "")) }

// object stores each value of an object at the destination that fields has for its name. It refuses
// unknown, unsupported and repeated fields. path is the place of the object as the user wrote it, for
// errors. at is its normalized place in the definition, for r.names.
func (r *reader) object(object map[string]any, fields map[string]any, path, at string) error {
	seen := map[any]string{} // spelling by destination
	for _, key := range slices.Sorted(maps.Keys(object)) {
		value := object[key]
		here := join(path, key)
		into := fields[normalize(key)]
		switch into := into.(type) {
		case nil: // the name is not in fields
			if r.strict || !empty(value) {
				return &FieldError{join(path, Printable(key)), errors.New("unknown field")}
			}
			continue
		case ignored:
			continue
		case scope:
			if !empty(value) && value != "default" {
				return &FieldError{here, fmt.Errorf("%ss are not supported; remove the field", normalize(key))}
			}
			continue
		case unsupported:
			if !empty(value) {
				return &FieldError{here, errors.New(string(into))}
			}
			continue
		case *[]Check: // "check" and "checks" add up, so both may be given
		default:
			if other, ok := seen[into]; ok {
				return &FieldError{here, fmt.Errorf("given twice, also as %q", other)}
			}
			seen[into] = key
		}
		if value == nil {
			continue
		}

		fieldAt := join(at, normalize(key))
		r.names[fieldAt] = here
		if err := r.value(value, into, here, fieldAt); err != nil {
			return err
		}
	}
	return nil
}

func join(path, key string) string {
	if path == "" {
		return key
	}
	return path + "." + key
}

// value converts a JSON value to the type that into points to, and stores it there. path and at mean
// the same as for reader.object.
func (r *reader) value(value, into any, path, at string) error {
	wrong := func(want string) error {
		return &FieldError{path, fmt.Errorf("expected %s, got %s", want, describe(value))}
	}

	var ok bool
	switch into := into.(type) {
	case *string:
		if *into, ok = value.(string); !ok {
			return wrong("a string")
		}
	case *service.Status:
		text, ok := value.(string)
		if !ok {
			return wrong("a string")
		}
		*into = service.Status(text)
	case *bool:
		if *into, ok = value.(bool); !ok {
			return wrong("true or false")
		}
	case *int:
		n, ok := number(value)
		if !ok || n != math.Trunc(n) {
			return wrong("a whole number")
		}
		if math.Abs(n) > math.MaxInt32 {
			return &FieldError{path, fmt.Errorf("%v is too large", n)}
		}
		*into = int(n)
	case *uint16:
		n, ok := number(value)
		if !ok {
			return wrong("a number without quotes")
		}
		if n != math.Trunc(n) || n < 0 || n > math.MaxUint16 {
			return &FieldError{path, fmt.Errorf("%v is not a port from 0 to 65535", n)}
		}
		*into = uint16(n)
	case *time.Duration:
		return r.duration(value, into, path)
	case *[]string:
		items, ok := value.([]any)
		if !ok && value != nil {
			return wrong("a list of strings")
		}
		list := make([]string, len(items))
		for i, item := range items {
			if err := r.value(item, &list[i], fmt.Sprintf("%s[%d]", path, i), ""); err != nil {
				return err
			}
		}
		if len(list) > 0 {
			*into = list
		}
	case *map[string]string:
		return readMap(r, value, into, path, "an object of strings")
	case *map[string][]string:
		return readMap(r, value, into, path, `an object of lists, such as {"Accept": ["text/plain"]}`)
	case *map[string]Address:
		return readMap(r, value, into, path,
			`an object of addresses, such as {"wan": {"address": "192.0.2.1", "port": 80}}`)
	case *Address:
		return r.nested(value, map[string]any{"address": &into.Address, "port": &into.Port}, path, at)
	case *Weights:
		return r.nested(value, map[string]any{"passing": &into.Passing, "warning": &into.Warning}, path, at)
	case *[]Check:
		return r.checks(value, into, path)
	}
	return nil
}

// checks appends the checks in a value, which is one check or a list of them.
func (r *reader) checks(value any, into *[]Check, path string) error {
	// Clients send an empty object for no check.
	_, isObject := value.(map[string]any)
	if isObject && empty(value) && !r.strict {
		return nil
	}

	items, isList := value.([]any)
	if !isList {
		items = []any{value}
	}
	for i, item := range items {
		here := path
		if isList {
			here = fmt.Sprintf("%s[%d]", path, i)
		}
		at := fmt.Sprintf("checks[%d]", len(*into))
		r.names[at] = here

		c := newCheck()
		if err := r.nested(item, checkFields(&c), here, at); err != nil {
			return err
		}
		*into = append(*into, c)
	}
	return nil
}

func (r *reader) nested(value any, fields map[string]any, path, at string) error {
	object, ok := value.(map[string]any)
	if !ok {
		return &FieldError{path, fmt.Errorf("expected an object, got %s", describe(value))}
	}
	return r.object(object, fields, path, at)
}

// duration stores a text such as "10s", or a number of nanoseconds. An empty text stores nothing.
// A nonzero number below one millisecond is refused: a plain 10 is not meant as nanoseconds.
func (r *reader) duration(value any, into *time.Duration, path string) error {
	if n, ok := number(value); ok { // clients send nanoseconds
		if n != 0 && math.Abs(n) < float64(time.Millisecond) {
			return &FieldError{path, fmt.Errorf("%v would be nanoseconds; write a duration such as \"10s\"", n)}
		}
		if math.Abs(n) >= math.MaxInt64 {
			return &FieldError{path, fmt.Errorf("%v ns is too long", n)}
		}
		*into = time.Duration(n)
		return nil
	}

	text, ok := value.(string)
	if !ok {
		return &FieldError{path, fmt.Errorf(`expected a duration such as "10s", got %s`, describe(value))}
	}
	if text == "" {
		return nil
	}
	d, err := time.ParseDuration(text)
	if err != nil {
		return &FieldError{path, fmt.Errorf(`%q is not a duration such as "10s"`, text)}
	}
	*into = d
	return nil
}

// readMap stores an object whose values have the type V. want describes it for the error.
func readMap[V any](r *reader, value any, into *map[string]V, path, want string) error {
	items, ok := value.(map[string]any)
	if !ok {
		return &FieldError{path, fmt.Errorf("expected %s, got %s", want, describe(value))}
	}
	if len(items) == 0 {
		return nil
	}

	*into = make(map[string]V, len(items))
	for _, key := range slices.Sorted(maps.Keys(items)) {
		var v V
		_, wantsString := any(v).(string)
		nullString := wantsString && items[key] == nil // stays ""
		if !nullString {
			if err := r.value(items[key], &v, join(path, Printable(key)), ""); err != nil {
				return err
			}
		}
		(*into)[key] = v
	}
	return nil
}

// locate replaces the path of a mistake that Validate has found by the path in the object.
func (r *reader) locate(err error) error {
	var mistake *FieldError
	if !errors.As(err, &mistake) {
		return err
	}

	// A field that the user has left out is reported at the nearest object that contains it.
	for at := mistake.Path; at != ""; at = parentPath(at) {
		if path, ok := r.names[normalize(at)]; ok {
			return &FieldError{path, mistake.Err}
		}
	}
	return &FieldError{"", mistake.Err}
}

// parentPath removes the last field from a path. The parent of a field at the top is "".
func parentPath(path string) string { return path[:max(0, strings.LastIndexByte(path, '.'))] }

func number(v any) (float64, bool) {
	switch v := v.(type) {
	case float64:
		return v, true
	case int: // msgpack has integers
		return float64(v), true
	case int64:
		return float64(v), true
	case uint64:
		return float64(v), true
	}
	return 0, false
}

// empty reports whether a value says nothing, such as "" or an empty list.
func empty(value any) bool {
	switch v := value.(type) {
	case nil:
		return true
	case string:
		return v == ""
	case bool:
		return !v
	case []any:
		return len(v) == 0
	case map[string]any:
		for key, inner := range v {
			asksForProxy := inner != nil && normalize(key) == "sidecarservice" // even with the value {}
			if !empty(inner) || asksForProxy {
				return false
			}
		}
		return true
	}
	n, ok := number(value)
	return ok && n == 0
}

// describe names the type of a value. The value itself may be a secret.
func describe(value any) string {
	switch value.(type) {
	case nil:
		return "null"
	case bool:
		return "true or false"
	case string:
		return "a string"
	case []any:
		return "a list"
	case map[string]any:
		return "an object"
	}
	if _, ok := number(value); ok {
		return "a number"
	}
	return fmt.Sprintf("%T", value)
}
