package install

import (
	"cmp"
	"encoding/json"
	"testing"

	"github.com/gossip/gossip/agent/internal/deploy/install/compose"
)

func TestTakeover(t *testing.T) {
	t.Parallel()
	const data = `{"Mounts": [{"Type": "volume", "Name": "web_data", "Destination": "/data", "RW": true}]}`
	for _, tt := range []struct{ defined, running, want string }{
		{"", `{"Config": {"Env": ["RELEASE=v0"]}}`, "<nil>"},
		{`environment: {A: "x$$y", B: "is ${RELEASE}", C: null}`, `{"Config": {"Env": ["A=x$y", "B=is v0", "C"]}}`, "<nil>"},
		{`environment: {A: "", C: new}`, `{"Config": {"Env": ["A=secret", "B=secret"]}}`, "*: proxy (variable A, variable B, variable C); put*"},
		{"", data, "*proxy (mount /data)*"},
		{"volumes: [{type: volume, source: data, target: /data/}]", data, "<nil>"},
		{`volumes: ["data:/data:rw"]`, data, "<nil>"},
		{`volumes: ["data:/data:ro"]`, data, "*mount /data*"},
		{`volumes: ["/srv:/data"]`, data, "*mount /data*"},
		{"", `{"Config": {"Labels": {"` + compose.FolderLabel + `": "/other"}}}`, "*already runs from /other*"},
	} {
		withShop(t, func(h *fakeHost) {
			h.edit("name: web", "name: web\nvolumes: {data: }")
			h.edit("image: nginx", cmp.Or(tt.defined, "image: nginx"))
			must(h.t, json.Unmarshal([]byte(tt.running), h.find("proxy")))
			h.want(h.CheckTakeover(h.t.Context()), tt.want)
			h.Project = "other"
			h.want(h.CheckTakeover(h.t.Context()), "*add COMPOSE_PROJECT_NAME=web to*")
		})
	}
}
