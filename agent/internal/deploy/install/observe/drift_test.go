package observe

import (
	"strings"
	"testing"
)

func TestDrift(t *testing.T) {
	t.Parallel()
	const exited = "has exited with 0, and is not restarted"
	for _, tt := range []struct {
		service     Service // with an image, the install has replaced it
		steps, want string
		repairable  bool
	}{
		{Service{}, "", "", false},
		{Service{}, "starting", "", false},
		{Service{}, "none", "is missing", true},
		{Service{}, "stop@40 exit@40", "is stopped", true},
		{Service{}, "crash@57 start@57 crash@58", "keeps crashing", false},
		{Service{}, "never exit@40", "", false},
		{Service{Daemon: true}, "never stop@40 exit@40 overflow", exited, true},
		{Service{Image: "shop:v2", Worker: true}, "on-failure exit@5", "", false},
		{Service{Image: "shop:v2", Worker: true}, "on-failure exit@40", exited, true},
		{Service{Image: "shop:v2", Worker: true, Daemon: true}, "on-failure exit@5", exited, true},
		{Service{Deviation: OldSettings}, "stop@9 exit@9 start@9", "has another definition than the release", false},
		{Service{Deviation: OtherData}, "", "has its data in a volume or directory that the release does not name", false},
		{Service{Deviation: OldFiles}, "stop@9 exit@9 start@9", "", false},
	} {
		e := shop()
		e.Ended, e.Services = at(1), e.Services[1:]
		tt.service.Name, tt.service.Replicas = "worker", 1
		if tt.service.Image != "" {
			e.Services = append(e.Services, tt.service)
		} else {
			e.Others = []Service{tt.service}
		}
		c := Comparison{Expected: e}
		got, repairable := "", false
		for _, d := range c.Drift(withWeb(tt.steps), at(60)) {
			got += strings.TrimPrefix(d.Text, "the container of worker ")
			repairable = d.Repairable()
		}
		if o, _ := c.Compare(withWeb(tt.steps), at(60)); got != tt.want || repairable != tt.repairable || len(o.Differences) > 0 {
			t.Errorf("%+v: got %q, %t, %v", tt, got, repairable, o.Differences)
		}
	}
}
