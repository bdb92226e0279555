package desired

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"
)

func at(second int) time.Time { return time.Unix(1e9+int64(second), 0) }

func exit(c *Container, second, code int) {
	c.Process = ""
	c.State.Status = "exited"
	c.State.Pid = 0
	c.State.ExitCode = code
	c.State.FinishedAt = at(second)
}

func TestProblem(t *testing.T) {
	t.Parallel()
	const stopped = "planned: the container has got a stop signal"
	signal := func(number, second int, stopSignal string) func(*Container) {
		return func(c *Container) {
			c.Signals[number] = at(second)
			c.Config.StopSignal = stopSignal
		}
	}
	stopEnds := func(c *Container) { c.StoppedAt = at(3) }
	exits := func(second int) func(*Container) { return func(c *Container) { exit(c, second, 3) } }
	health := func(status string) func(*Container) { return func(c *Container) { c.State.Health.Status = status } }
	type steps = []func(*Container)

	// The container has started at 0.
	for name, tt := range map[string]struct {
		steps steps
		want  string
	}{
		"runs":                    {nil, ""},
		"healthy":                 {steps{health("healthy")}, ""},
		"starting":                {steps{health("starting")}, "the HEALTHCHECK has not passed yet"},
		"unhealthy":               {steps{health("unhealthy")}, "the HEALTHCHECK fails"},
		"paused":                  {steps{func(c *Container) { c.State.Status = "paused" }}, "planned: the container is paused"},
		"TERM":                    {steps{signal(15, 99, "")}, stopped},
		"HUP":                     {steps{signal(1, 99, "")}, ""},
		"QUIT for Java":           {steps{signal(3, 99, "")}, ""},
		"QUIT for nginx":          {steps{signal(3, 99, "SIGQUIT")}, stopped},
		"WINCH for Apache":        {steps{signal(28, 99, "winch")}, stopped},
		"systemd":                 {steps{signal(37, 99, "SIGRTMIN+3")}, stopped},
		"a number":                {steps{signal(10, 99, "10")}, stopped},
		"of an earlier run":       {steps{signal(15, -1, "")}, ""},
		"takes long to stop":      {steps{signal(15, 1, "")}, stopped},
		"INT":                     {steps{signal(2, 1, "SIGQUIT")}, stopped},
		"Podman is stopping it":   {steps{func(c *Container) { c.State.Status = "stopping" }}, stopped},
		"only the stop is known":  {steps{exits(2), stopEnds}, stopped},
		"the last stop ends late": {steps{stopEnds}, ""},
		"was stopped long ago":    {steps{signal(15, 1, ""), exits(2)}, stopped},
		"crashes":                 {steps{exits(2)}, "the container has exited with code 3"},
		"reloads, then crashes":   {steps{signal(1, 1, ""), exits(50)}, "the container has exited with code 3"},
		"Docker lags behind":      {steps{func(c *Container) { c.Process = "" }}, "the container has exited"},
	} {
		c := running("c", "", "")
		c.State.StartedAt = at(0)
		c.Signals = map[int]time.Time{}
		for _, step := range tt.steps {
			step(c)
		}
		got, planned := c.Problem()
		if planned {
			got = "planned: " + got
		}
		if got != tt.want {
			t.Errorf("%s: got %q, want %q", name, got, tt.want)
		}
	}
}

func TestTargets(t *testing.T) {
	t.Parallel()
	container := func(name, labels string, change func(*Container)) *Container {
		c := running(name, labels, onePort)
		if change != nil {
			change(c)
		}
		c.Offer = Read(c, member, nil)
		return c
	}
	shop := func(change func(*Container)) *Container { return container("c", "NAME=shop", change) }
	exitsAt := func(second int) func(*Container) { return func(c *Container) { exit(c, second, 1) } }
	uninspected := func(name, status string) *Container {
		c := &Container{Name: "/" + name}
		c.State.Status = status
		return c
	}
	replacement := uninspected("0123456789ab_c", StatusCreated)
	lostImage := func(c *Container) { c.ImageGone = true }
	restartedWithoutImage := func(c *Container) {
		c.ImageGone = true
		c.Process = "8:8:boot"
	}
	const crashed = "the container has exited with code 1"
	type list = []*Container

	// The watcher has started at 0.
	for name, tt := range map[string]struct {
		containers list
		registered bool
		configured string
		want       string
	}{
		"starts":                {list{shop(nil)}, false, "", "register"},
		"is refused":            {list{container("c", "NAME=shop;CHECK_TTL=1s", nil)}, false, "", "register the label SERVICE_CHECK_TTL"},
		"is created":            {list{uninspected("c", StatusCreated)}, false, "", "none"},
		"exits":                 {list{shop(exitsAt(-9))}, true, "", "keep " + crashed},
		"crashes at once":       {list{shop(exitsAt(9))}, false, "", "register " + crashed},
		"has exited long ago":   {list{shop(exitsAt(-9))}, false, "", "none"},
		"is removed":            {nil, true, "", "none"},
		"is not inspected yet":  {list{uninspected("c", "")}, true, "", "keep, unknown"},
		"is being replaced":     {list{replacement, shop(exitsAt(9))}, true, "", "keep " + crashed},
		"has only a successor":  {list{replacement}, true, "", "keep the container has not started"},
		"runs beside that":      {list{replacement, shop(nil)}, true, "", "register"},
		"is another container":  {list{uninspected("my_c", StatusCreated)}, true, "", "none"},
		"loses its name":        {list{container("c", "TAGS=a", nil)}, true, "", "none"},
		"is in a file":          {list{shop(nil)}, true, "Shop", "none"},
		"exited, and in a file": {list{shop(exitsAt(9))}, true, "shop", "none"},

		"new, without an image":       {list{shop(lostImage)}, false, "", "none"},
		"restarts without its image":  {list{shop(restartedWithoutImage)}, true, "", "register"},
		"its lost image had labels":   {list{container("c", "NAME=shop;TAGS=a", lostImage)}, true, "", "keep"},
		"the same, and has restarted": {list{container("c", "NAME=shop;TAGS=a", restartedWithoutImage)}, true, "", "keep the image was deleted"},
	} {
		h := Host{Registered: map[string]Registration{}, Configured: strings.Fields(tt.configured), Since: at(0)}
		if i := shop(nil).Offer.Instances[0]; tt.registered {
			h.Registered[i.ID] = i.Registration()
		}

		targets := Targets(tt.containers, h)
		target, found := targets["docker:c:80"]
		got := "register"
		switch {
		case len(targets) == 0:
			got = "none"
		case !found || len(targets) > 1:
			got = fmt.Sprint(slices.Collect(maps.Keys(targets)))
		case target.Unknown:
			got = "keep, unknown"
		case target.Instance == nil:
			got = "keep"
		}
		if target.State.Problem != "" && !target.Unknown {
			got += " " + target.State.Problem
		}

		// A text of a problem may be cut short.
		if got != tt.want && (!strings.Contains(tt.want, " the ") || !strings.HasPrefix(got, tt.want)) {
			t.Errorf("%s: got %q, want %q", name, got, tt.want)
		}
	}
}
