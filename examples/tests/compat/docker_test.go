package compat

import (
	"encoding/json"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
)

const dockerSocket = "run/docker.sock"

// serveDocker answers the observations of the installer. The containers have the release with which
// the script sbin/docker has last run "up". Another one is in containerFile, if that exists.
func (h *installerHost) serveDocker() {
	labels := func(name string) object {
		return object{"com.docker.compose.service": name, "com.docker.compose.oneoff": "False"}
	}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /_ping", func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Api-Version", "1.41") })
	mux.HandleFunc("GET /v1.41/events", func(http.ResponseWriter, *http.Request) {})
	mux.HandleFunc("GET /v1.41/containers/json", func(w http.ResponseWriter, _ *http.Request) {
		list := []object{{"Id": "web", "Labels": labels("web")}, {"Id": "worker", "Labels": labels("worker")}}
		if _, err := os.Stat(filepath.Join(h.dir, containerFile)); err == nil {
			list = append(list, object{"Id": "cache", "Names": []string{"/cache-1"}, "State": "running", "Labels": containerLabels})
		}
		_ = json.NewEncoder(w).Encode(list)
	})
	mux.HandleFunc("GET /v1.41/containers/cache/json", func(w http.ResponseWriter, r *http.Request) {
		http.ServeFile(w, r, filepath.Join(h.dir, containerFile))
	})
	mux.HandleFunc("GET /v1.41/images/build-1/json", func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(object{})
	})
	mux.HandleFunc("GET /v1.41/containers/{id}/json", func(w http.ResponseWriter, r *http.Request) {
		text, _ := os.ReadFile(filepath.Join(h.dir, "run/installs"))
		releases := strings.Fields(string(text))
		if len(releases) == 0 {
			http.NotFound(w, r)
			return
		}
		config := object{"Image": "shop:" + releases[len(releases)-1], "Labels": labels(r.PathValue("id"))}
		_ = json.NewEncoder(w).Encode(object{"Config": config, "State": object{"Status": "running"}})
	})
	socket, err := net.Listen("unix", filepath.Join(h.dir, dockerSocket))
	must(h.t, err)
	server := &http.Server{Handler: mux}
	go func() { _ = server.Serve(socket) }()
	h.t.Cleanup(func() { server.Close() })
}
