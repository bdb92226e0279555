package service_test

import (
	"reflect"
	"slices"
	"testing"

	"github.com/gossip/gossip/agent/service"
)

func TestResultOfEachCheck(t *testing.T) {
	t.Parallel()
	type results = []service.Result
	pass := service.Result{Status: service.Passing}
	fail := service.Result{Status: service.Critical, Output: "full"}
	warn := service.Result{Status: service.Warning, Output: "full"}
	detail := &service.Detail{Checks: []service.Check{{Name: "port"}, {Name: "disk"}, {Name: "disk"}}}

	for name, tt := range map[string]struct {
		status    service.Status
		published *service.Results
		want      results
	}{
		"the first named check is critical": {service.Critical, nil, results{pass, fail, pass}},
		"the first named check warns":       {service.Warning, nil, results{pass, warn, pass}},
		"maintenance is no result":          {service.Maintenance, nil, results{pass, pass, pass}},
		"published results win": {
			service.Critical, &service.Results{Checks: results{warn, pass, fail}}, results{warn, pass, fail},
		},
		"results are missing": {
			service.Passing, &service.Results{Checks: results{warn}}, results{warn, pass, pass},
		},
	} {
		i := service.Instance{Status: tt.status, Output: "disk: full", Detail: detail, Results: tt.published}
		var got results
		for _, result := range i.EachCheck {
			got = append(got, result)
		}
		if !slices.Equal(got, tt.want) {
			t.Errorf("%s: got %v, want %v", name, got, tt.want)
		}
	}
}

func TestChecksGetTheDefaultIDAndName(t *testing.T) {
	t.Parallel()
	i := service.Instance{ID: "web-1", Name: "web"}
	for check := range i.EachCheck {
		t.Errorf("an instance without details has the check %+v", check)
	}

	for published, want := range map[service.Check]service.Check{
		{}:                   {ID: "service:web-1", Name: "Service 'web' check"},
		{ID: "a", Name: "b"}: {ID: "a", Name: "b"},
	} {
		i.Detail = &service.Detail{Checks: []service.Check{published, {ID: "z"}}}
		var first service.Check
		for first = range i.EachCheck {
			break
		}
		if first != want {
			t.Errorf("got %+v, want %+v", first, want)
		}
	}
}

func TestEachFieldOfDetailsAndResultsIsCompared(t *testing.T) {
	t.Parallel()
	comparesEachField(t, (*service.Detail).Equal, []service.Detail{
		{TaggedAddresses: map[string]service.TaggedAddress{"wan": {}}},
		{SocketPath: "a"},
		{EnableTagOverride: true},
		{Checks: []service.Check{{}}},
		{PortChecked: true},
		{Redirected: true},
		{Unwatched: true},
	})
	comparesEachField(t, (*service.Results).Equal, []service.Results{
		{Checks: []service.Result{{}}},
		{NodeMaintenance: true},
	})
}

// comparesEachField tests an Equal method. Each of values has another field set.
func comparesEachField[T any](t *testing.T, equal func(a, b *T) bool, values []T) {
	t.Helper()
	zero := new(T)
	if fields := reflect.TypeFor[T]().NumField(); fields != len(values) {
		t.Errorf("%T has %d fields, and the test %d", zero, fields, len(values))
	}
	if !equal(nil, nil) || equal(zero, nil) || equal(nil, zero) {
		t.Errorf("%T: nil must equal only nil", zero)
	}
	for _, value := range values {
		same := value
		if equal(&value, zero) || !equal(&value, &same) {
			t.Errorf("%+v is compared wrongly", value)
		}
	}
}
