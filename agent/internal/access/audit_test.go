package access

import (
	"bytes"
	"encoding/json"
	"maps"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
)

func TestAuditWritesOneLimitedLine(t *testing.T) {
	t.Parallel()
	type fields = map[string]any
	local := Caller{Name: "ci"}
	remote := Caller{Name: "ci", Addr: "192.0.2.1:4000"}
	letters := strings.Split("abcdefghijkl", "")
	const firstTen = "a, b, c, d, e, f, g, h, i, j"
	longest := strings.Repeat("a", 256)

	for name, tt := range map[string]struct {
		log  func(Audit)
		want fields // beside the caller
	}{
		"a change": {
			func(a Audit) { a.Changed(remote, "put", true, "key") },
			fields{"@message": "change", "client": remote.Addr, "operation": "put", "name": "key"},
		},
		"a failed change without a name": {
			func(a Audit) { a.Changed(local, "put", false) },
			fields{"@message": "change failed", "operation": "put"},
		},
		"ten names": {
			func(a Audit) { a.Changed(local, "put", true, letters[:10]...) },
			fields{"@message": "change", "operation": "put", "name": firstTen},
		},
		"twelve names": {
			func(a Audit) { a.Changed(local, "put", true, letters...) },
			fields{"@message": "change", "operation": "put", "name": firstTen, "more": 2.0},
		},
		"long names": {
			func(a Audit) { a.Changed(local, "put", true, longest, longest[1:]+"ü") },
			fields{"@message": "change", "operation": "put", "name": longest + ", " + longest[3:] + "..."},
		},
		"a refusal": {
			func(a Audit) { a.Refused(local, longest+"a", "why") },
			fields{"@message": "refused", "request": longest[3:] + "...", "reason": "why"},
		},
	} {
		tt.log(Audit{}) // the zero value must be usable

		var out bytes.Buffer
		tt.log(Audit{Log: hclog.New(&hclog.LoggerOptions{Output: &out, JSONFormat: true})})
		var got fields
		if err := json.Unmarshal(out.Bytes(), &got); err != nil {
			t.Fatalf("%s: %v in %q", name, err, &out)
		}

		delete(got, "@timestamp")
		delete(got, "@level")
		tt.want["caller"] = "ci"
		if !maps.Equal(got, tt.want) {
			t.Errorf("%s: got %v, want %v", name, got, tt.want)
		}
	}
}
