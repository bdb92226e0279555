package frame

import (
	"reflect"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
)

type object = map[string]any

func transcode(t *testing.T, from, to any) error {
	t.Helper()
	b, err := Append(nil, from)
	if err != nil {
		t.Fatal(err)
	}
	return Decode(b, to)
}

func TestResponsesOfBothReleases(t *testing.T) {
	t.Parallel()
	at := func(nano int64) time.Time { return time.Unix(0, nano).UTC() }
	findings := []api.Finding{{Check: "udp", Level: api.LevelFault, Text: "lost", Remedy: "open"}}
	firstFindings := []object{{"Check": "udp", "Level": "fault", "Text": "lost", "Remedy": "open"}}
	for _, tc := range []struct {
		value any
		first object
	}{
		{
			api.EventReceiptsResponse{LTime: 7, OK: true, Took: 1, Receipts: []api.EventReceipt{{
				Node: "a", Status: "failed", Took: 2, More: 4,
				Handlers: []api.HandlerRun{{Command: "x", State: "failed", Exit: 3, Error: "e", Took: 5}},
			}}},
			object{"LTime": 7, "OK": true, "Took": 1, "Receipts": []object{{
				"Node": "a", "Status": "failed", "Took": 2, "More": 4,
				"Handlers": []object{{"Command": "x", "State": "failed", "Exit": 3, "Error": "e", "Took": 5}},
			}}},
		},
		{
			api.WhyResponse{
				Known: true, Addr: "h:1", Status: "alive", Since: at(1), Note: "n", Damped: true, Serf: true, Dropped: 2,
				Observers: []api.Observer{{Node: "a", Error: "e", Began: at(3), Flaps: 4, Skew: -5}},
				Entries:   []api.WhyEntry{{Time: at(6), By: "a", Kind: "join", Text: "t", LTime: 7, Count: 8, Last: at(9)}},
			},
			object{
				"Known": true, "Addr": "h:1", "Status": "alive", "Since": 1, "Note": "n", "Damped": true, "Until": 0,
				"Serf": true, "Dropped": 2,
				"Witnesses": []object{{"Node": "a", "Error": "e", "Began": 3, "Flaps": 4, "Skew": -5}},
				"Entries":   []object{{"Time": 6, "By": "a", "Kind": "join", "Text": "t", "LTime": 7, "Count": 8, "Last": 9}},
			},
		},
		{
			api.DoctorResponse{
				Healthy: true, Verdict: []string{"v"}, Local: findings, Took: 1,
				Members: []api.Diagnosis{{Node: "a", Addr: "h:1", Status: "alive", Serf: true, Findings: findings}},
			},
			object{
				"Healthy": true, "Verdict": []string{"v"}, "Local": firstFindings, "Took": 1,
				"Members": []object{{"Node": "a", "Addr": "h:1", "Status": "alive", "Serf": true, "Findings": firstFindings}},
			},
		},
	} {
		kind := reflect.TypeOf(tc.value)
		t.Run(kind.Name(), func(t *testing.T) {
			t.Parallel()
			var sent, first object
			current, old := reflect.New(kind).Interface(), reflect.New(kind).Interface()
			for _, pair := range [][2]any{{tc.value, &sent}, {tc.first, &first}, {tc.value, current}, {tc.first, old}} {
				if err := transcode(t, pair[0], pair[1]); err != nil {
					t.Fatal(err)
				}
			}
			for key, want := range first {
				if !reflect.DeepEqual(sent[key], want) {
					t.Errorf("an old client reads %s as %v, want %v", key, sent[key], want)
				}
			}
			if !reflect.DeepEqual(old, current) {
				t.Errorf("the response of an old agent is %+v, want %+v", old, current)
			}
			if transcode(t, object{"result": "fine"}, old) == nil {
				t.Error("a response in an unknown format was accepted")
			}
		})
	}
}

// The observers are computed as releases 384c772 and 28bc16d do after an answer of the other one.
func TestHistoryThatTheAgentMisread(t *testing.T) {
	t.Parallel()
	for _, zero := range []time.Time{{}, time.Unix(0, 0)} {
		skew := zero.Sub(time.Unix(1<<31, 0))
		sent := api.WhyResponse{Observers: []api.Observer{{Node: "a", Began: zero.Add(-skew), Skew: api.Duration(skew)}}}
		var got api.WhyResponse
		if err := transcode(t, sent, &got); err != nil || got.Observers[0].Error == "" || !got.Observers[0].Began.IsZero() {
			t.Errorf("got %+v, %v", got.Observers, err)
		}
	}
}

func TestFindingsKeepTheirCodes(t *testing.T) {
	t.Parallel()
	findings := []api.Finding{{Check: "udp", Level: api.LevelFault, Code: "udp-blocked"}}
	sent := api.DoctorResponse{Local: findings, Members: []api.Diagnosis{{Findings: findings}}}
	var got api.DoctorResponse
	if err := transcode(t, sent, &got); err != nil || !reflect.DeepEqual(got, sent) {
		t.Errorf("got %+v, %v", got, err)
	}
}
