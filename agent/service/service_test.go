package service_test

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/service"
)

func TestFromTags(t *testing.T) {
	t.Parallel()
	tests := []struct {
		name    string
		tags    map[string]string
		want    []service.Instance
		wantErr []string // each must be part of the error
	}{
		{name: "no tags"},
		{name: "role and port", tags: map[string]string{"role": "web", "port": "80"},
			want: []service.Instance{{ID: "web", Name: "web", Status: "passing", Port: 80, Weight: 100}}},
		{name: "role alone has no port", tags: map[string]string{"role": "web"},
			want: []service.Instance{{ID: "web", Name: "web", Status: "passing", Weight: 100}}},
		{name: "port alone is no service", tags: map[string]string{"port": "80"}},
		{name: "full form", tags: map[string]string{"svc:db": "5432,w=50,p=2,drain"},
			want: []service.Instance{{ID: "db", Name: "db", Status: "passing", Port: 5432, Weight: 50, Priority: 2, Drain: true}}},
		{name: "sorted by name", tags: map[string]string{"svc:b": "2", "svc:a": "1", "role": "c"},
			want: []service.Instance{{ID: "a", Name: "a", Status: "passing", Port: 1, Weight: 100}, {ID: "b", Name: "b", Status: "passing", Port: 2, Weight: 100}, {ID: "c", Name: "c", Status: "passing", Weight: 100}}},
		{name: "svc form wins over role", tags: map[string]string{"svc:web": "8080", "role": "web", "port": "80"},
			want: []service.Instance{{ID: "web", Name: "web", Status: "passing", Port: 8080, Weight: 100}}},
		{name: "weight 0 is kept", tags: map[string]string{"svc:web": "80,w=0"},
			want: []service.Instance{{ID: "web", Name: "web", Status: "passing", Port: 80}}},
		{name: "a bad tag does not hide a good one", tags: map[string]string{"svc:a": "x", "svc:b": "2"},
			want:    []service.Instance{{ID: "b", Name: "b", Status: "passing", Port: 2, Weight: 100}},
			wantErr: []string{`tag "svc:a"="x"`, `port "x"`}},
		{name: "port 0", tags: map[string]string{"svc:a": "0"}, wantErr: []string{`port "0" is not a number from 1 to 65535`}},
		{name: "port too large", tags: map[string]string{"svc:a": "65536"}, wantErr: []string{`port "65536"`}},
		{name: "negative weight", tags: map[string]string{"svc:a": "1,w=-1"}, wantErr: []string{`weight "-1"`}},
		{name: "priority too large", tags: map[string]string{"svc:a": "1,p=65536,w=1"}, wantErr: []string{`"65536"`}},
		{name: "unknown setting", tags: map[string]string{"svc:a": "1,x=1"}, wantErr: []string{`unknown setting "x=1"`}},
		{name: "drain with a value", tags: map[string]string{"svc:a": "1,drain=1"}, wantErr: []string{"drain takes no value"}},
		{name: "no name", tags: map[string]string{"svc:": "1"}, wantErr: []string{"no name"}},
		{name: "bad port beside role", tags: map[string]string{"role": "web", "port": "http"}, wantErr: []string{`port "http"`}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			got, err := service.FromTags(tt.tags)
			if !reflect.DeepEqual(got, tt.want) {
				t.Errorf("services: got %+v, want %+v", got, tt.want)
			}
			if (err != nil) != (tt.wantErr != nil) {
				t.Fatalf("error: got %v, want one with %q", err, tt.wantErr)
			}
			for _, part := range tt.wantErr {
				if !strings.Contains(err.Error(), part) {
					t.Errorf("error %q lacks %q", err, part)
				}
			}
		})
	}
}

func FuzzFromTags(f *testing.F) {
	f.Add("svc:web", "80,w=1,p=2,drain", "web")
	f.Fuzz(func(t *testing.T, key, value, role string) {
		services, _ := service.FromTags(map[string]string{key: value, "role": role})
		for _, s := range services {
			if s.Name == "" {
				t.Errorf("nameless service from %q=%q role %q", key, value, role)
			}
		}
	})
}

func TestInstances(t *testing.T) {
	t.Parallel()
	tags := map[string]string{"role": "web", "port": "80", "svc:db": "5432"}
	registered := []service.Instance{{ID: "web-2", Name: "web", Port: 8082}, {ID: "web-1", Name: "web", Port: 8081}}
	got, err := service.Instances(tags, registered)
	if err != nil {
		t.Fatal(err)
	}
	var ids []string
	for _, i := range got {
		ids = append(ids, i.ID)
	}
	if want := "db web-1 web-2"; strings.Join(ids, " ") != want {
		t.Errorf("got %v, want %s", ids, want)
	}
}

// Otherwise the tag would keep the host in DNS while its check fails.
func TestDefinitionOverridesATagInAnotherCase(t *testing.T) {
	t.Parallel()
	registered := []service.Instance{{ID: "Web", Name: "Web", Port: 80}}
	for name, tt := range map[string]struct {
		tags map[string]string
		want int
	}{
		"a role":         {map[string]string{"role": "web"}, 1},
		"the same port":  {map[string]string{"svc:web": "80"}, 1},
		"another port":   {map[string]string{"svc:web": "81"}, 2},
		"the exact name": {map[string]string{"svc:Web": "81"}, 1},
	} {
		if got, _ := service.Instances(tt.tags, registered); len(got) != tt.want {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}

func TestAvailable(t *testing.T) {
	t.Parallel()
	for status, want := range map[service.Status]bool{
		service.Passing: true, service.Warning: true, service.Critical: false, service.Maintenance: false, "": false,
	} {
		if got := (service.Instance{Status: status}).Available(); got != want {
			t.Errorf("%q: got %v, want %v", status, got, want)
		}
	}
	if (service.Instance{Status: service.Passing, Drain: true}).Available() {
		t.Error("an instance that drains is available")
	}
}

func TestEqual(t *testing.T) {
	t.Parallel()
	for i := range reflect.TypeFor[service.Instance]().NumField() {
		var a, b service.Instance
		switch f := reflect.ValueOf(&b).Elem().Field(i); f.Kind() {
		case reflect.String:
			f.SetString("other")
		case reflect.Bool:
			f.SetBool(true)
		case reflect.Uint16:
			f.SetUint(9)
		case reflect.Slice:
			f.Set(reflect.ValueOf([]string{"v2"}))
		case reflect.Map:
			f.Set(reflect.ValueOf(map[string]string{"a": "b"}))
		case reflect.Struct:
			f.Set(reflect.ValueOf(time.Unix(1, 0)))
		case reflect.Pointer:
			f.Set(reflect.New(f.Type().Elem()))
		default:
			t.Fatalf("a field of kind %v", f.Kind())
		}
		if !a.Equal(a) || a.Equal(b) {
			t.Errorf("a difference in %s is not found", reflect.TypeFor[service.Instance]().Field(i).Name)
		}
	}
}

func TestWeightsAreComparedByValue(t *testing.T) {
	t.Parallel()
	with := func(warning uint16) service.Instance {
		return service.Instance{Weights: &service.Weights{Passing: 1, Warning: warning}}
	}
	if !with(2).Equal(with(2)) || with(2).Equal(with(3)) || with(2).Equal(service.Instance{}) {
		t.Error("only equal weights must be equal")
	}
}

func TestOrderOfStatuses(t *testing.T) {
	t.Parallel()
	order := []service.Status{service.Passing, service.Warning, service.Critical, service.Maintenance}
	for i, a := range order {
		for j, b := range order {
			if a.Worse(b) != (i > j) {
				t.Errorf("%s is worse than %s: got %t", a, b, a.Worse(b))
			}
		}
	}
}

func TestShareExceedsTheWeightOnlyIfThatIsAtItsLimit(t *testing.T) {
	t.Parallel()
	large := &service.Weights{Passing: 9000, Warning: 700}
	for _, tt := range []struct {
		instance service.Instance
		want     uint32
	}{
		{service.Instance{Weight: 50, Weights: large}, 50},
		{service.Instance{Weight: 65535}, 65535},
		{service.Instance{Weight: 65535, Weights: large, Status: service.Passing}, 900_000},
		{service.Instance{Weight: 65535, Weights: large, Status: service.Warning}, 70_000},
		{service.Instance{Weight: 65535, Weights: &service.Weights{Passing: 1}}, 65535},
	} {
		if got := tt.instance.Share(); got != tt.want {
			t.Errorf("%+v: got %d, want %d", tt.instance, got, tt.want)
		}
	}
}

func TestBadTagHidesNoRegisteredInstance(t *testing.T) {
	t.Parallel()
	registered := []service.Instance{{ID: "a", Name: "web"}, {ID: "b", Name: "db"}}
	got, err := service.Instances(map[string]string{"svc:bad": "x"}, registered)
	if err == nil || len(got) != 2 || got[0].Name != "db" {
		t.Errorf("got %+v, %v; want both, sorted by service, and an error", got, err)
	}
	if registered[0].ID != "a" {
		t.Error("the caller's list has changed")
	}
}
