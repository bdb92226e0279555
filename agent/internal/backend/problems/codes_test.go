package problems_test

import (
	"errors"
	"math/rand/v2"
	"net/netip"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/backend/problems"
	"github.com/gossip/gossip/agent/internal/cluster/doctor"
	"github.com/gossip/gossip/agent/internal/deploy/findings"
	"github.com/gossip/gossip/agent/internal/system/codes"
	"github.com/gossip/gossip/agent/x/agentstatus"
)

func oneOf[T any](r *rand.Rand, values ...T) T { return values[r.IntN(len(values))] }

// randomize sets all exported fields, so that it also reaches the findings about future ones.
func randomize(r *rand.Rand, v reflect.Value) {
	if !v.CanSet() {
		return
	}
	addr := netip.MustParseAddrPort(oneOf(r, "10.0.0.1:1", "127.0.0.1:1", "0.0.0.0:1"))
	switch p := v.Addr().Interface().(type) {
	case *[]api.Finding: // they are only passed on
		return
	case *problems.Deploys:
		var in struct {
			Rollouts []api.Rollout
			Services []api.DeployStatus
		}
		randomize(r, reflect.ValueOf(&in).Elem())
		*p = findings.Of(in.Rollouts, in.Services)
		return
	case *netip.AddrPort:
		*p = addr
	case *netip.Addr:
		*p = oneOf(r, addr.Addr(), netip.Addr{})
	case *error:
		*p = oneOf(r, nil, errors.New("broken"))
	}
	switch v.Kind() {
	case reflect.Bool:
		v.SetBool(oneOf(r, true, false))
	case reflect.Int, reflect.Int8, reflect.Int64:
		v.SetInt(oneOf(r, 0, 1, 1, 2, 300, int64(time.Minute)))
	case reflect.Uint64:
		v.SetUint(r.Uint64N(2))
	case reflect.String:
		v.SetString(oneOf(r, "", oneOf(r, "alive", "failed", "paused", "up", "other", "warn", "critical", "10.0.0.1:1", "services.json")))
	case reflect.Pointer:
		if r.IntN(3) > 0 {
			v.Set(reflect.New(v.Type().Elem()))
			randomize(r, v.Elem())
		}
	case reflect.Slice, reflect.Array:
		if v.Kind() == reflect.Slice {
			v.Set(reflect.MakeSlice(v.Type(), r.IntN(2), 1))
		}
		for i := range v.Len() {
			randomize(r, v.Index(i))
		}
	case reflect.Struct:
		for i := range v.NumField() {
			randomize(r, v.Field(i))
		}
	}
}

func TestEachWarningAndFaultHasACode(t *testing.T) {
	t.Parallel()
	r, seen := rand.New(rand.NewPCG(1, 1)), map[string]bool{}
	for range 3000 {
		var in struct {
			Facts       problems.Facts
			Local       doctor.Local
			Member      doctor.Member
			Credentials []access.Credential
		}
		randomize(r, reflect.ValueOf(&in).Elem())
		found := slices.Concat(in.Member.Examine(in.Local), in.Local.Examine([]doctor.Member{in.Member}),
			doctor.ExamineCredentials(time.Now(), in.Credentials, []error{errors.New("broken")}))
		for _, p := range problems.Find(in.Facts) {
			found = append(found, p.Finding)
		}
		for _, f := range found {
			if seen[f.Code] = true; f.Code == "" && (f.Level == api.LevelWarn || f.Level == api.LevelFault) {
				t.Fatalf("no code: %+v", f)
			}
		}
	}
	if len(seen) < 55 {
		t.Errorf("the inputs reach only %d codes: %v", len(seen), seen)
	}
}

// 'gossip status -fail-on' accepts only the codes of codes.InStatus.
func TestCodesOfProblemsAreListedForStatus(t *testing.T) {
	t.Parallel()
	r := rand.New(rand.NewPCG(1, 1))
	for range 1000 {
		var in struct {
			Facts problems.Facts
			Local doctor.Local
		}
		randomize(r, reflect.ValueOf(&in).Elem())
		in.Facts.Own = in.Local.Examine(nil)

		for _, p := range problems.Find(in.Facts) {
			if !slices.Contains(codes.InStatus, p.Code) {
				t.Fatalf("codes.InStatus lacks the code of %+v", p)
			}
		}
	}
}

func TestProblemsAreMergedByCode(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		unsaved    string // the member that cannot save
		code, text string // of the doctor
		want       []string
	}{
		"other words":         {"me", codes.EntriesUnsaved, "the disk is full", []string{codes.EntriesUnsaved}},
		"another member":      {"peer", codes.EntriesUnsaved, "cannot save entries: full", []string{codes.EntriesUnsaved, codes.EntriesUnsaved}},
		"the same words":      {"me", codes.DiskSlow, "full", []string{codes.EntriesUnsaved, codes.DiskSlow}},
		"the cause of a wait": {"me", codes.Unfounded, "not founded", []string{codes.EntriesUnsaved}},
	} {
		f := problems.Facts{
			Status: agentstatus.Parse(api.Stats{"agent": {"name": "me"}, "gossip": {}, api.StatsWaits: {"founding": "it was invited"}}),
			Own:    []api.Finding{{Check: "entries", Level: api.LevelFault, Code: tt.code, Text: tt.text}},
		}
		f.Stores.Members = []api.KVMember{{Name: tt.unsaved, Unsaved: "full"}}
		var got []string
		for _, p := range problems.Find(f) {
			got = append(got, p.Code)
		}
		if want := append([]string{"waits-for-founding"}, tt.want...); !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
}
