package frame

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"net"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/api"
)

func testMembers() []api.Member {
	tags := make(map[string]string)
	for i := range 40 {
		tags[strings.Repeat("k", i)] = strings.Repeat("v", 8*i)
	}
	return []api.Member{
		{Name: "alpha", Addr: net.IP{10, 0, 0, 1}, Port: 7946, Tags: map[string]string{"role": "web"}, Status: "alive",
			ProtocolMin: 1, ProtocolMax: 5, ProtocolCur: 2, DelegateMin: 2, DelegateMax: 5, DelegateCur: 5},
		{Name: strings.Repeat("n", 300), Addr: net.IPv6loopback, Port: 200, Tags: tags, Status: "left", DelegateMax: 255},
		{Name: strings.Repeat("n", 70000), Addr: net.IP{10, 0, 0, 2}, Tags: map[string]string{}, Status: "failed", Port: 80,
			Damped: true, Note: "flapping", Since: 1_800_000_000, Until: 1<<32 - 1},
	}
}

func byReflection(t testing.TB, v any) []byte {
	t.Helper()
	b, err := appendValue(nil, v)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// The functions without reflection are used for what agents send, and return what reflection does.
func TestMembersWithoutReflection(t *testing.T) {
	t.Parallel()
	many := slices.Repeat(testMembers()[:1], 70000)
	for _, members := range [][]api.Member{{}, testMembers(), many[:15], many[:16], many} {
		for _, confidence := range []*api.Confidence{nil, {}, {Evidence: "silence", Isolated: true, Synced: true, VisibleShare: 0.75}} {
			if len(members) > 1000 && confidence != nil {
				continue // slow, and nothing new
			}
			want := api.MembersResponse{Members: members, Confidence: confidence}
			body := byReflection(t, want)
			if got, err := Append(nil, want); err != nil || !bytes.Equal(got, body) {
				t.Errorf("%d members, %+v: encoded differently, %v", len(members), confidence, err)
			}
			var got api.MembersResponse
			if err := decodeMembersResponse(body, &got); err != nil || !reflect.DeepEqual(got, want) {
				t.Errorf("%d members, %+v: not decoded, or differently", len(members), confidence)
			}
		}
		want := api.MemberEventRecord{Event: "member-join", Members: members}
		if got, err := Append(nil, want); err != nil || !bytes.Equal(got, byReflection(t, want)) {
			t.Errorf("event with %d members: encoded differently, %v", len(members), err)
		}
	}
	odd := []api.Member{{}, {Tags: map[string]string{}}}
	if got, err := Append(nil, api.MembersResponse{Members: odd}); err != nil || !bytes.Equal(got, byReflection(t, api.MembersResponse{Members: odd})) {
		t.Errorf("members without address and tags: %x, %v", got, err)
	}
}

func TestRecordsWithoutReflection(t *testing.T) {
	t.Parallel()
	records := []any{api.UserEventRecord{}, api.WatchRecord{}, api.WatchRecord{
		Revision: 7, More: true, Confidence: &api.Confidence{Synced: true}, Members: testMembers(),
		Deregistered: map[string][]string{"a": {"web"}}, Removed: []string{"b"}, NodeChecks: map[string]api.NodeChecks{"a": {}},
		Suspects: []string{"a"},
	}}
	for i, n := range []int{0, 1, 31, 32, 127, 128, 255, 256, 65535, 65536} {
		text := strings.Repeat("x", n)
		records = append(records, api.ResponseHeader{Seq: uint64(n), Error: text},
			api.UserEventRecord{Event: "user", LTime: 1 << (7 * i), Name: text, Payload: []byte(text), Coalesce: i%2 == 0})
	}
	for _, r := range records {
		if got, err := Append(nil, r); err != nil || !bytes.Equal(got, byReflection(t, r)) {
			t.Errorf("got %.40x, %v, want %.40x", got, err, byReflection(t, r))
		}
	}
}

// Fields that agents do not send are also decoded.
func TestMembersDecodeOtherForms(t *testing.T) {
	t.Parallel()
	for in, want := range map[string][]api.Member{
		"c0":                       nil,
		"80":                       nil,
		"81 a74d656d62657273 c0":   nil,
		"81 a74d656d62657273 9180": {{}},
		"81 a74d656d62657273 91 82 a44e616d65 c0 a178 01":     {{}},           // a nil name and an unknown key
		"81 a74d656d62657273 91 81 a4506f7274 d1 1f0a":        {{Port: 7946}}, // a signed port
		"82 a178 01 a74d656d62657273 91 81 a44e616d65 a161":   {{Name: "a"}},  // an unknown key before
		"81 a74d656d62657273 91 82 a44e616d65 a161 a178 c0":   {{Name: "a"}},  //
		"81 a74d656d62657273 91 81 a441646472 a4 0a000001":    {{Addr: net.IP{10, 0, 0, 1}}},
		"81 c4074d656d62657273 91 81 a44e616d65 c40161":       {{Name: "a"}},
		"81 a74d656d62657273 91 81 a454616773 81 a161 c40162": {{Tags: map[string]string{"a": "b"}}},
	} {
		body, err := hex.DecodeString(strings.ReplaceAll(in, " ", ""))
		if err != nil {
			t.Fatal(err)
		}
		var got api.MembersResponse
		if err := Decode(body, &got); err != nil || !reflect.DeepEqual(got.Members, want) {
			t.Errorf("%s: got %+v, %v, want %+v", in, got.Members, err, want)
		}
	}
	if err := Decode([]byte{0x01}, new(api.MembersResponse)); err == nil {
		t.Error("a number passed for a list of members")
	}
}

// With or without reflection, the result is the same.
func FuzzMembers(f *testing.F) {
	f.Add([]byte("\x81\xa00"))          // a field without a name
	f.Add([]byte("\x81\xa1x\xd4\xff0")) // an unknown field with an invalid time
	f.Add([]byte("\x81\xa7Members\x91\x81\xa00"))
	f.Add(byReflection(f, api.MembersResponse{Members: testMembers()[:1]}))
	f.Add(byReflection(f, api.MembersResponse{Members: []api.Member{}}))
	f.Add(byReflection(f, api.MembersResponse{Members: testMembers()[2:], Confidence: &api.Confidence{Evidence: "x", VisibleShare: 1}}))
	f.Add([]byte{0x81, 0xa7, 'M', 'e', 'm', 'b', 'e', 'r', 's', 0xdd, 0xff, 0xff, 0xff, 0xff})
	f.Fuzz(func(t *testing.T, in []byte) {
		var got, want api.MembersResponse
		if decodeMembersResponse(in, &got) != nil {
			return
		}
		_, err := decodeValue(in, &want)
		// The library also parses the fields that it skips. If that fails, give it only the known fields.
		if _, skipping := decodeValue(in, &struct{ Members []struct{} }{}); err != nil && skipping != nil {
			want = api.MembersResponse{}
			_, err = decodeValue(appendMembersResponse(nil, &got), &want)
		}
		// Compare texts, because the share may be NaN.
		if got, want := fmt.Sprintf("%+v %+v", got.Confidence, got.Members), fmt.Sprintf("%+v %+v", want.Confidence, want.Members); err != nil || got != want {
			t.Errorf("%x:\n got %s\nwant %s, %v", in, got, want, err)
		}
	})
}
