package frontend_test

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"os/user"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/api"
)

func TestAdminGroup(t *testing.T) {
	t.Parallel()
	nobody, err := user.Lookup("nobody")
	curl, noCurl := exec.LookPath("curl")
	if err := errors.Join(err, noCurl); err != nil || os.Geteuid() != 0 {
		t.Skip("requires root, curl and the user nobody:", err)
	}
	uid, _ := strconv.ParseUint(nobody.Uid, 10, 32)
	for group, admin := range map[string]bool{nobody.Gid: true, "root": false} {
		f := newFixture(t, func(cfg *agent.Config) { cfg.AdminGroup = group })
		for request, everyone := range map[string]bool{
			"GET kv/mine/key": true, "PUT agent/service/deregister/mine-1": true, "PUT kv/a": false, "PUT event/fire/a": false,
		} {
			method, path, _ := strings.Cut(request, " ")
			cmd := exec.CommandContext(t.Context(), curl, "-qfsS", "--noproxy", "*", "-X", method, fmt.Sprintf("http://%s/v1/%s", f.agent.HTTPAddr(), path))
			cmd.Dir, cmd.SysProcAttr = "/", &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: uint32(uid), Gid: uint32(uid)}}
			out, err := cmd.CombinedOutput()
			if log := f.takeLog(); (err == nil) != (admin || everyone) || method == "PUT" && !strings.Contains(log, "caller=user:nobody") {
				t.Errorf("group %s, %s: got %s, %v, with the log %q", group, request, out, err, log)
			}
		}
		if err := f.dial("").UpdateTags(t.Context(), nil, []string{"role"}); err != nil || !strings.Contains(f.takeLog(), "caller=user:root") {
			t.Errorf("RPC of root: %v", err)
		}
	}
}

// The settings are those that init and join write, now and in 0.10.0.
func TestUserOutsideAdminGroup(t *testing.T) {
	t.Parallel()
	curl, err := exec.LookPath("curl")
	if err != nil || os.Geteuid() != 0 {
		t.Skip("requires root and curl:", err)
	}
	for level, readsValues := range map[string]bool{"discover": false, "read": true} {
		f := newFixture(t, func(cfg *agent.Config) { cfg.AdminGroup, cfg.DefaultLevel = "0", level })
		f.write(api.KVWrite{Key: api.DeployKey("web"), Value: []byte("v1")})
		for path, want := range map[string]bool{
			"/v1/kv/mine/key": readsValues, "/v1/event/list": readsValues,
			"/v1/kv/?keys": true, "/v1/kv/deploy/web/release": true, "/v1/health/service/mine": true, "/metrics": true,
		} {
			const nobody = 65534
			cmd := exec.CommandContext(t.Context(), curl, "-qfsS", "--noproxy", "*", fmt.Sprint("http://", f.agent.HTTPAddr(), path))
			cmd.Dir, cmd.SysProcAttr = "/", &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: nobody, Gid: nobody}}
			if out, err := cmd.CombinedOutput(); (err == nil) != want {
				t.Errorf("%s, %s: got %s, %v", level, path, out, err)
			}
			if got := f.http("", "GET", path, ""); got.refused {
				t.Errorf("%s, %s as root: got %+v", level, path, got)
			}
		}
	}
}

// The proxy runs as the agent's user, who is an administrator like root.
func TestProxyPassesNoRightsOfItsUser(t *testing.T) {
	t.Parallel()
	const list, value, write = "GET /v1/kv/?keys", "GET /v1/kv/mine/key", "PUT /v1/kv/a"
	for level, allowed := range map[string][]string{"none": nil, "discover": {list}, "read": {list, value}, "": {list, value}} {
		f := newFixture(t, func(cfg *agent.Config) {
			if level != "" {
				cfg.AdminGroup, cfg.DefaultLevel = "0", level
			}
		})
		web := &http.Client{Transport: new(http.Transport)} // all requests share one connection
		t.Cleanup(web.CloseIdleConnections)
		send := func(request, header, token string) bool {
			method, path, _ := strings.Cut(request, " ")
			req, err := http.NewRequestWithContext(t.Context(), method, fmt.Sprint("http://", f.agent.HTTPAddr(), path), http.NoBody)
			f.check(err)
			req.Header.Set(header, "192.0.2.1")
			req.Header.Set("X-Consul-Token", token)
			resp, err := web.Do(req)
			f.check(err)
			defer resp.Body.Close()
			if body, _ := io.ReadAll(resp.Body); strings.Contains(string(body), "admin_group") {
				t.Errorf("%q, %s with %s: the advice does not help: %s", level, request, header, body)
			}
			return resp.StatusCode == http.StatusOK
		}

		for _, header := range []string{"X-Forwarded-For", "Forwarded", "X-Forwarded-Host", "X-Forwarded-Proto", "X-Real-IP", "Via"} {
			for _, request := range []string{list, value, write} {
				if !send(request, "X-Other", "") {
					t.Errorf("%q, %s: refused without a proxy", level, request)
				}
				if got := send(request, header, ""); got != slices.Contains(allowed, request) {
					t.Errorf("%q, %s with %s: allowed: %t", level, request, header, got)
				}
				// The token may be the client's, or that of a proxy with its own login.
				if !send(request, header, f.writer) {
					t.Errorf("%q, %s with %s: refused with a token", level, request, header)
				}
			}
		}
	}
}

func TestDoctorWarnsOfLocalUsers(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*agent.Config){
		"default":    nil,
		"write":      func(cfg *agent.Config) { cfg.DefaultLevel = "write" },
		"safe: read": func(cfg *agent.Config) { cfg.DefaultLevel = "read" },
		"group":      func(cfg *agent.Config) { cfg.AdminGroup = "0" },
		"safe: both": func(cfg *agent.Config) { cfg.AdminGroup, cfg.DefaultLevel = "0", "read" },
	} {
		resp, err := newFixture(t, change).agent.Session().Doctor(t.Context(), api.DoctorRequest{})
		warns := slices.ContainsFunc(resp.Local, func(f api.Finding) bool { return f.Check == "access" && f.Level == api.LevelWarn })
		if err != nil || !resp.Healthy || warns == strings.HasPrefix(name, "safe") {
			t.Errorf("%s: got %+v, %v", name, resp, err)
		}
	}
}
