package definition_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/internal/registry/definition"
)

func TestTCPPort(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		check definition.Check
		want  string
	}{
		{definition.Check{HTTP: "http://localhost:8080/health"}, "8080"},
		{definition.Check{HTTP: "https://web.example/"}, "443"},
		{definition.Check{TCP: "[::1]:5432"}, "5432"},
		{definition.Check{GRPC: "127.0.0.1:9000/orders"}, "9000"},
		{definition.Check{UDP: "127.0.0.1:53"}, ""},
	} {
		if got := tt.check.TCPPort(); got != tt.want {
			t.Errorf("%+v: got %q, want %q", tt.check, got, tt.want)
		}
	}
}

func TestChecksAtTheAddressOfTheService(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ fields, member, want string }{
		{`"port": 80, "check": {"http": "/health?a=%20"`, "10.0.0.1", "http://10.0.0.1:80/health?a=%20"},
		{`"port": 80, "check": {"http": "//other/"`, "fe80::1%eth0", "http://[fe80::1%25eth0]:80//other/"},
		{`"port": 80, "address": "db.example", "check": {"http": "/"`, "10.0.0.1", "http://db.example:80/"},
		{`"check": {"tcp": "5432"`, "fd00::1", "[fd00::1]:5432"},
		{`"port": 80, "check": {"tcp": ":80"`, "10.0.0.1", ":80"},
		{`"port": 80, "check": {"http": "http://localhost/"`, "10.0.0.1", "http://localhost/"},
		{`"check": {"http": "/health"`, "", "needs a service with a port"},
		{`"port": 80, "check": {"http": "health"`, "", "or a path such as /health"},
		{`"port": 80, "check": {"http": "/%zz"`, "", "expected a URL"},
		{`"check": {"tcp": "65536"`, "", "is not HOST:PORT"},
	} {
		var object map[string]any
		if err := json.Unmarshal([]byte(`{"name": "web", `+tt.fields+`, "interval": "1s"}}`), &object); err != nil {
			t.Fatal(err)
		}
		s, err := definition.ServiceFromObject(object, true)
		if err != nil {
			if tt.member != "" || !strings.Contains(err.Error(), tt.want) {
				t.Errorf("%s: got %v, want %s", tt.fields, err, tt.want)
			}
		} else if c := s.Checks[0].At(s, tt.member); c.HTTP+c.TCP != tt.want {
			t.Errorf("%s: got %s, want %s", tt.fields, c.HTTP+c.TCP, tt.want)
		}
	}
	if _, err := definition.CheckFromObject(map[string]any{"name": "node", "http": "/health", "interval": "1s"}, true); err == nil {
		t.Error("a check of the node has only a path")
	}
}

// Behind NAT, the port of a healthy service looks closed on its own host.
func TestScriptBesideANetworkCheckGetsNoPort(t *testing.T) {
	t.Parallel()
	script := definition.Check{Args: []string{"true"}}
	for _, tt := range []struct {
		other definition.Check
		want  uint16
	}{
		{script, 80},
		{definition.Check{TCP: "8080"}, 0},
		{definition.Check{UDP: "172.17.0.2:80"}, 0},
		{definition.Check{HTTP: "http://localhost:8080/"}, 0},
	} {
		s := definition.Service{Port: 80, Checks: []definition.Check{script, tt.other}}
		if got := script.At(s, "10.0.0.1").ServicePort; got != tt.want {
			t.Errorf("beside %+v: got the port %d, want %d", tt.other, got, tt.want)
		}
	}
}
