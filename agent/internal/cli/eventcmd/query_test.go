package eventcmd

import (
	"fmt"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/api"
)

func TestCheckTagFilters(t *testing.T) {
	t.Parallel()
	var members []api.Member
	for status, roles := range map[string]string{
		api.StatusAlive:  "web webproxy db mail2 cache2 us-east v1.2 v1.20",
		api.StatusFailed: "db2 mail",
		api.StatusLeft:   "cache",
	} {
		for role := range strings.FieldsSeq(roles) {
			members = append(members, api.Member{Name: role, Status: status, Tags: map[string]string{"role": role}})
		}
	}

	for _, tt := range []struct{ expr, nodes, refusal string }{
		{"web", "", "'webproxy'; write -tag 'role=^web$' to leave them out, or -tag 'role=web.*'"},
		{"web", "webproxy", "'webproxy'"},
		{"db|web", "", "'webproxy'; write -tag 'role=^(db|web)$'"},
		{"v1.2", "", "'v1.20'"},
		{"mail", "", "'mail2'"}, // the member with the whole value has failed
		{"", "", "'web', 'webproxy'"},

		{"us", "", ""},
		{"us|db", "", ""},
		{"web", "web", ""},
		{"web|webproxy", "", ""},
		{"web|proxy", "", ""},
		{"^web", "", ""},
		{"^web$", "", ""},
		{"web.*", "", ""},
		{"db", "", ""},    // the member with the longer value has failed
		{"cache", "", ""}, // the member with the whole value has left
	} {
		req := api.QueryRequest{FilterTags: map[string]string{"role": tt.expr}, FilterNodes: strings.Fields(tt.nodes)}
		err := checkTagFilters(members, req)
		if (err == nil) != (tt.refusal == "") || !strings.Contains(fmt.Sprint(err), tt.refusal) {
			t.Errorf("%q on %q: got %v, want %q", tt.expr, tt.nodes, err, tt.refusal)
		}
	}
}

func TestFailedEverywhere(t *testing.T) {
	t.Parallel()
	const noHandler = api.QueryOutcome("")
	for _, tt := range []struct {
		outcomes []api.QueryOutcome
		want     bool
	}{
		{[]api.QueryOutcome{api.QueryFailed}, true},
		{[]api.QueryOutcome{api.QueryFailed, noHandler}, true},
		{[]api.QueryOutcome{api.QueryFailed, api.QuerySucceeded}, false},
		{[]api.QueryOutcome{api.QueryFailed, api.QueryUnreported}, false},
		{[]api.QueryOutcome{noHandler}, false},
		{nil, false},
	} {
		seen := map[api.QueryOutcome]bool{}
		for _, outcome := range tt.outcomes {
			seen[outcome] = true
		}
		if got := failedEverywhere(seen); got != tt.want {
			t.Errorf("%q: got %t", tt.outcomes, got)
		}
	}
}

func TestReasonsOfManyMembers(t *testing.T) {
	t.Parallel()
	reasons := map[string]string{"db": "failed: \x1b[2J"}
	for i := range 12 {
		reasons[fmt.Sprintf("%x", i)] = "no handler"
	}
	want := "No response from '0', '1', '2', '3', '4', '5', '6', '7', '8', '9' and 2 more: no handler\nNo response from 'db': failed: \\x1b[2J\n"
	if got := reasonsText(reasons); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestWaiting(t *testing.T) {
	t.Parallel()
	members := []api.Member{
		{Name: "a", Status: "alive", Tags: map[string]string{"role": "web"}},
		{Name: "b", Status: "alive"},
		{Name: "c", Status: "failed", Tags: map[string]string{"role": "web"}},
		{Name: "d", Status: "leaving"},
	}
	for name, tc := range map[string]struct {
		req       api.QueryRequest
		responses bool
		answers   string // a+ is an ack of a, a= a response
		over      bool
	}{
		"all":                {api.QueryRequest{RequestAck: true}, true, "a+ b= a= b+", true},
		"ack missing":        {api.QueryRequest{RequestAck: true}, true, "a+ b= a=", false},
		"no acks":            {api.QueryRequest{}, true, "b= a=", true},
		"acks alone":         {api.QueryRequest{RequestAck: true}, false, "b+ a+", true},
		"node":               {api.QueryRequest{FilterNodes: []string{"b", "c"}}, true, "b=", true},
		"tag":                {api.QueryRequest{FilterTags: map[string]string{"role": "^w"}}, true, "a=", true},
		"absent tag":         {api.QueryRequest{FilterTags: map[string]string{"role": "^$"}}, true, "b=", true},
		"bad expression":     {api.QueryRequest{FilterTags: map[string]string{"role": "("}}, true, "a= b=", false},
		"nobody, as we know": {api.QueryRequest{FilterNodes: []string{"zz"}}, true, "zz=", false},
	} {
		types := []string{api.QueryRecordAck}
		if tc.responses {
			types = append(types, api.QueryRecordResponse)
		}
		w, over := expectAnswers(members, tc.req, types...), false
		for _, answer := range strings.Fields(tc.answers) {
			if over {
				t.Errorf("%s: over before %s", name, answer)
			}
			r := api.QueryRecord{Type: api.QueryRecordResponse, From: strings.TrimRight(answer, "=+")}
			if strings.HasSuffix(answer, "+") {
				r.Type = api.QueryRecordAck
			}
			over = w.remove(r)
		}
		if over != tc.over {
			t.Errorf("%s: over is %v", name, over)
		}
	}
}
