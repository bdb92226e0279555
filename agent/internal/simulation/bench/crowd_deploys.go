//go:build linux

package bench

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/catalog"
	"github.com/gossip/gossip/agent/internal/cluster/peer"
	"github.com/gossip/gossip/agent/internal/deploy/rollout/decide"
	"github.com/gossip/gossip/agent/internal/entries"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/service"
)

// Each member of a deployedCrowd has servicesEach services. Each service has had pastDeploys deploys.
const servicesEach, pastDeploys = 5, 3

// deployedCrowd is a healthy crowd with deployed services, which also answers what 'gossip status' asks.
type deployedCrowd struct {
	crowd
	services int
	version  string
	digest   atomic.Uint64 // of the agent's store: the crowd fetches no entries
	records  atomic.Int64  // states of services that members were asked for, with repeated requests
}

func serviceName(i int) string { return fmt.Sprint("web", i) }

func releaseName(n int) string { return fmt.Sprint("v", n) }

func (c *deployedCrowd) servicesOf(member int) (names []string) {
	for k := range servicesEach {
		names = append(names, serviceName((member*servicesEach+k)%c.services))
	}
	return names
}

// setInstance writes an instance. It has the crowd's port, so that the checks of a load balancer pass.
func (c *deployedCrowd) setInstance(member int, name string, status service.Status) ([]*kv.Entry, error) {
	w, err := catalog.Write(crowdName(member), service.Instance{
		ID:     name,
		Name:   name,
		Port:   c.addr(member).Port(),
		Weight: service.DefaultWeight,
		Status: status,
		Since:  time.Now().UTC().Truncate(time.Second),
		Detail: &service.Detail{Checks: []service.Check{{Type: definition.TypeHTTP}}},
	})
	if err != nil {
		return nil, err
	}
	return c.write(member, w)
}

// fill writes the instances and the deploys. Call it after listen.
func (c *deployedCrowd) fill() error {
	hosts := map[string][]string{}
	for member := range c.members {
		for _, name := range c.servicesOf(member) {
			hosts[name] = append(hosts[name], crowdName(member))
			if _, err := c.setInstance(member, name, service.Passing); err != nil {
				return err
			}
		}
	}
	for i := range c.services * pastDeploys {
		name := serviceName(i % c.services)
		if err := c.addDeploy(fmt.Sprintf("%08x", i), name, 1+i/c.services, hosts[name]); err != nil {
			return err
		}
	}
	return nil
}

// addDeploy writes what the nth deploy of a service leaves in the store: the release, and the
// record of a rollout that has updated all hosts in one wave.
func (c *deployedCrowd) addDeploy(id, name string, n int, hosts []string) error {
	now := time.Now().UTC()
	key := api.DeployKey(name)
	release := []byte(releaseName(n))
	written, err := c.store.Write(now, kv.Write{Key: key, Value: release})
	if err != nil {
		return err
	}

	plan := decide.Plan{
		ID:      id,
		Key:     key,
		Starter: hosts[0],
		Version: uint64(written[0].Version),
		Started: now,
		Limit:   1,
		Waves:   1,
	}
	if plan.Options, err = (api.RolloutOptions{Service: name, Deploy: true}).Complete(); err != nil {
		return err
	}

	end := decide.Progress{State: api.RolloutPromoted, Wave: 1, Ended: now, Results: map[string]decide.Result{}}
	for _, host := range hosts {
		plan.Members = append(plan.Members, decide.Planned{Name: host, Wave: 1})
		end.Results[host] = decide.Result{Phase: api.PhaseUpdated}
	}

	part := func(name string, value []byte) kv.Write {
		return kv.Write{Key: kv.RolloutPrefix + id + "/" + name, Value: value}
	}
	_, err = c.store.WriteReserved(now,
		part("stable", []byte(releaseName(n-1))),
		part("candidate", release),
		part("plan", plainJSON(plan)),
		part("progress/"+plan.Starter, plainJSON(end)),
	)
	return err
}

// answerStatus answers what 'gossip status' asks a member: its version, the status of its store,
// and the states of its deploys. It returns nil for other requests. It serves as crowd.answerOther.
func (c *deployedCrowd) answerStatus(member string, kind uint8, body []byte) []byte {
	switch kind {
	case peer.KindVersion:
		return []byte(c.version)
	case peer.KindEntry:
		return plainJSON(entries.Status{Entries: c.services, Digest: kv.Digest(c.digest.Load())})
	case peer.KindRollout:
		var question struct{ Deploys []string }
		if json.Unmarshal(body, &question) != nil {
			return nil
		}
		c.records.Add(int64(len(question.Deploys)))

		number, _ := strconv.Atoi(member[len("node-"):])
		own := c.servicesOf(number)
		states := map[string]api.DeployHost{}
		for _, name := range question.Deploys {
			states[name] = api.DeployHost{State: api.HostNoHandler}
			if slices.Contains(own, name) {
				states[name] = readyHost(name)
			}
		}
		return plainJSON(map[string]any{"deploys": states})
	}
	return nil
}

// readyHost is the state of a Compose project with one container.
func readyHost(name string) api.DeployHost {
	release := releaseName(pastDeploys)
	return api.DeployHost{
		State:     api.HostReady,
		Release:   release,
		Installer: true,
		Observed: &api.Observation{
			Release: release,
			Parts:   []api.Part{{Name: name, Image: "registry.example.com/" + name + ":" + release, State: "running"}},
		},
		Install: &api.InstallStatus{
			Rollout: "0123abcd",
			Actions: []api.ServiceAction{{Name: name, Action: "replace", Reason: "its image has changed"}},
		},
	}
}

func plainJSON(value any) []byte {
	text, _ := json.Marshal(value) // plain data
	return text
}
