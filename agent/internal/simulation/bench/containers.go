//go:build linux

package bench

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/internal/simulation/netns"
)

// containersTest has twice the time limit, because both programs use its hosts in turn.
const containersTest = "rolling"

const swarm = "Swarm"

// rollingCase is a release that both programs deploy.
type rollingCase struct {
	label, tag string
	watched    bool   // whether the deploy watches updated hosts before it goes on
	serves     string // the tag that runs afterwards
	duration   target // for the seconds until the command ends
}

var (
	goodRelease = rollingCase{label: "good release", tag: "good", watched: true, serves: "good", duration: noTarget}
	badRelease  = rollingCase{
		label:    "release that exits",
		tag:      "exits",
		watched:  true,
		serves:   "good",
		duration: atMost(10),
	}
	quickRelease = rollingCase{label: "no watches", tag: "quick", serves: "quick", duration: noTarget}
	largeRelease = rollingCase{label: "no watches, download of 20 s", tag: "large", serves: "large", duration: noTarget}
)

// rollsBack reports whether the deploy is expected to fail, so that the previous release returns.
func (c rollingCase) rollsBack() bool { return c.serves != c.tag }

// testContainers replaces the containers of four hosts behind HAProxy, first with gossip and then
// with Docker Swarm.
func (b *bench) testContainers() error {
	if os.Geteuid() != 0 {
		return netns.ErrNotAllowed
	}
	cache, _ := os.UserCacheDir()
	compose, _ := filepath.Glob(filepath.Join(cache, "gossip/docker-compose/bin/docker-compose"))
	if len(compose) == 0 {
		b.note("**Not measured**: Compose 2 is missing. `.ci/deps bench` installs it with micromamba.")
		return nil
	}

	d := dockerHosts{b}
	if err := d.build(); err != nil {
		return err
	}
	_, stop, err := b.bootHost()
	if err != nil {
		return err
	}
	defer stop()

	if err := d.setUp(compose[0]); err != nil {
		return err
	}
	return untilError(d.noteVersions, d.measureDeploys, d.measureSwarm)
}

func (d dockerHosts) noteVersions() error {
	out, err := d.shell(dockerWebs[0], "docker --version; docker compose version --short")
	docker, compose, _ := strings.Cut(out, "\n")
	d.note("Docker %s, Compose %s.", versionPattern.FindString(docker), versionPattern.FindString(compose))
	return err
}

// composeAlone returns the seconds that Compose needs on each host.
func (d dockerHosts) composeAlone() (times []float64, err error) {
	err = inTurn(dockerWebs, func(host string) error {
		out, err := d.shell(host, `cd /srv/web; start=$EPOCHREALTIME; docker compose up -d --force-recreate 2>/dev/null
			until curl -fs http://$HOSTNAME:8080/health; do sleep 0.01; done; echo $start $EPOCHREALTIME`)
		var start, end float64
		_, scanErr := fmt.Sscan(out, &start, &end)
		times = append(times, end-start)
		return errors.Join(err, scanErr)
	})
	return times, err
}

// measureDeploys deploys each release with 'gossip deploy'. It also reports how much longer the
// update of one host, its turn, takes than 'docker compose up' alone.
func (d dockerHosts) measureDeploys() error {
	if err := d.awaitRelease("gossip-first"); err != nil {
		return err
	}

	var turns []float64
	for _, c := range []rollingCase{goodRelease, badRelease, quickRelease} {
		out, err := d.measure(gossip, c, c.deployCommand())
		if err != nil {
			return err
		}
		if c != badRelease {
			turns = append(turns, turnTimes(out)...)
		}
	}
	_, largeErr := d.measure(gossip, largeRelease, largeRelease.deployCommand())

	// This comes last, because a container that is started by hand changes the next rollback.
	alone, aloneErr := d.composeAlone()
	if err := errors.Join(largeErr, aloneErr); err != nil {
		return err
	}
	d.add("`compose up` by hand, until the first answer", "s", noTarget, alone...)
	for _, turn := range turns {
		d.add("turn of a host, above that", "s", atMost(2), turn-median(alone))
	}
	return nil
}

// deployCommand returns the shell command that deploys the release with gossip.
func (c rollingCase) deployCommand() string {
	command := "gossip deploy web gossip-" + c.tag + " -waves 1,2"
	if !c.watched {
		command += " -watch 100ms"
	}
	if c.rollsBack() {
		command = "! " + command // the deploy must fail
	}
	return command
}

// turnTimes reads the output of a deploy, whose lines begin with the elapsed time, a host and its
// phase. For each host, it returns the seconds from its first line until it is updated.
func turnTimes(output string) (times []float64) {
	began := map[string]time.Duration{}
	for line := range strings.Lines(output) {
		words := strings.Fields(line)
		if len(words) < 3 || !slices.Contains(dockerWebs, words[1]) {
			continue
		}
		at, err := time.ParseDuration(words[0])
		if err != nil {
			continue
		}

		host := words[1]
		if start, seen := began[host]; !seen {
			began[host] = at
		} else if words[2] == "updated" {
			times = append(times, (at - start).Seconds())
		}
	}
	return times
}

// measureSwarm stops gossip on all hosts, and measures the same deploys with Docker Swarm. Swarm
// takes over the port of the service. HAProxy keeps the servers that it has when gossip-lbsync
// stops, so it must have all: a host that has just restarted its container may still be critical.
func (d dockerHosts) measureSwarm() error {
	if !d.set.peers {
		return nil
	}
	allServe := func() error { return d.awaitRelease("gossip-large") }
	steps := []func() error{
		allServe,
		d.on("systemctl stop gossip-lbsync gossip", dockerEdge),
		d.on("systemctl stop gossip; cd /srv/web; docker compose down", dockerWebs...),
		d.join(startDocker+"docker swarm init --advertise-addr 10.0.0.13 --availability drain",
			`docker swarm join --token .*`),
		d.on(`docker service create -d --name web --mode global --hostname '{{.Node.Hostname}}' -p mode=host,published=8080,target=8080 \
			--health-cmd 'busybox wget -qO- http://127.0.0.1:8080/health' --health-interval 2s \
			--update-failure-action rollback --no-resolve-image `+dockerImage+":gossip-large", dockerEdge),
		allServe,
	}

	for _, c := range []rollingCase{goodRelease, badRelease, largeRelease} {
		watch := "--update-delay 0s --update-monitor 100ms"
		if c.watched {
			watch = "--update-delay 10s --update-monitor 10s"
		}
		state := "completed"
		if c.rollsBack() {
			state = "rollback_completed"
		}
		// The exit code of a rollback depends on the version of Docker.
		command := fmt.Sprintf(`docker service update -q %s --image %s:swarm-%s web || true
			until docker service inspect -f '{{.UpdateStatus.State}}' web | grep -x %s; do sleep 0.25; done`,
			watch, dockerImage, c.tag, state)
		steps = append(steps, func() error {
			_, err := d.measure(swarm, c, command)
			return err
		})
	}
	return untilError(steps...)
}

// measure runs the deploy command of a program on the edge host, while clients send requests. It
// adds rows about the duration and about what the clients noticed, and returns the command's
// output.
func (d dockerHosts) measure(program string, c rollingCase, command string) (out string, err error) {
	progress("%s: %s", program, c.label)
	var start, end time.Time
	results, err := d.underLoad(func() (err error) {
		start = time.Now()
		out, err = d.shell(dockerEdge, command)
		end = time.Now()
		if err != nil {
			return err
		}
		return d.awaitRelease(strings.ToLower(program) + "-" + c.serves)
	})
	if err != nil {
		return "", err
	}
	fmt.Fprint(os.Stderr, out)

	failed := 0.0
	last := map[string]clientResult{} // by host: its latest answer
	gaps := map[string]float64{}      // by host: the most seconds between two requests that it answered
	var changed time.Time             // when the last host began to answer with another release
	for _, r := range results {
		if r.Error != "" {
			failed++
			continue
		}
		if before, seen := last[r.Server]; seen {
			gaps[r.Server] = max(gaps[r.Server], r.Start.Sub(before.Start).Seconds())
			if r.Body != before.Body {
				changed = r.End
			}
		}
		last[r.Server] = r
	}
	if len(gaps) != len(dockerWebs) {
		return "", fmt.Errorf("%d hosts have answered the %d requests", len(gaps), len(results))
	}

	d.put(program, c.label+": until the command ends", "s", c.duration, end.Sub(start).Seconds())
	if c == goodRelease {
		d.put(program, c.label+": until all hosts serve it", "s", noTarget, changed.Sub(start).Seconds())
	}
	longestGap := slices.Max(slices.Collect(maps.Values(gaps)))
	d.put(program, c.label+": longest time that a host is out", "s", noTarget, longestGap)
	d.put(program, c.label+": failed requests", "", atMost(0), failed)
	return out, nil
}
