package agent_test

import (
	"context"
	"fmt"
	"log"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/api"
)

// A program embeds an agent, and lists the members of its cluster.
func Example() {
	ctx := context.Background()

	// This agent stays alone, on free ports. To join a cluster, bind an address that its members can
	// reach, and set Invitation and DataDir.
	cfg := agent.DefaultConfig()
	cfg.NodeName = "web-1"
	cfg.Bind = "127.0.0.1:0"
	cfg.RPCAddr = "127.0.0.1:0"
	cfg.DNSAddr = ""  // off
	cfg.HTTPAddr = "" // off

	a, err := agent.New(cfg, agent.Options{})
	if err != nil {
		log.Fatal(err)
	}
	if err := a.Start(ctx); err != nil {
		log.Fatal(err)
	}

	c, err := a.Client(ctx)
	if err != nil {
		log.Fatal(err)
	}
	members, err := c.Members(ctx)
	if err != nil {
		log.Fatal(err)
	}
	for _, m := range members {
		fmt.Println(m.Name, m.Status)
	}

	// Without Leave, other members would mark this one as failed.
	if err := a.Leave(ctx); err != nil {
		log.Fatal(err)
	}
	if err := a.Stop(ctx); err != nil {
		log.Fatal(err)
	}
	// Output: web-1 alive
}

// A program embeds an agent, and offers a service through it.
func ExampleAgent_ServiceRegister() {
	ctx := context.Background()

	cfg := agent.DefaultConfig()
	cfg.NodeName = "web-1"
	cfg.Bind = "127.0.0.1:0"
	cfg.RPCAddr = "127.0.0.1:0"
	cfg.DNSAddr = ""  // off
	cfg.HTTPAddr = "" // off

	a, err := agent.New(cfg, agent.Options{})
	if err != nil {
		log.Fatal(err)
	}
	if err := a.Start(ctx); err != nil {
		log.Fatal(err)
	}

	web := api.ServiceRegisterRequest{Definition: []byte(`{"name": "web", "port": 8080}`)}
	if _, err := a.ServiceRegister(ctx, web); err != nil {
		log.Fatal(err)
	}
	offered, err := a.Services(ctx, api.ServicesRequest{})
	if err != nil {
		log.Fatal(err)
	}
	for _, s := range offered.Services {
		fmt.Println(s.Name, s.Port, s.Status)
	}

	// Without Leave, other members would mark this one as failed.
	if err := a.Leave(ctx); err != nil {
		log.Fatal(err)
	}
	if err := a.Stop(ctx); err != nil {
		log.Fatal(err)
	}
	// Output: web 8080 passing
}
