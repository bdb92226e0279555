package client_test

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/service"
)

// Connect to an agent, and list the members of its cluster.
func ExampleDial() {
	addr, stop := startAgent() // on a real host, the agent already runs
	defer stop()
	ctx := context.Background()

	c, err := client.Dial(ctx, client.Config{Addr: addr})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()

	members, err := c.Members(ctx)
	if err != nil {
		log.Fatal(err)
	}
	for _, m := range members {
		fmt.Println(m.Name, m.Addr, m.Status)
	}
	// Output: web-1 127.0.0.1 alive
}

// Watch a service until one of its instances gets traffic. A load balancer would stay in the loop.
func ExampleWatcher() {
	addr, stop := startAgent() // on a real host, the agent already runs
	defer stop()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()

	w := client.NewWatcher(client.WatcherConfig{
		Client:   client.Config{Addr: addr},
		Services: []string{"web"},
	})
	ended := make(chan error, 1)
	go func() { ended <- w.Run(ctx) }()

	for {
		view, changed := w.Watch()

		// Select applies the rules for traffic, such as those for checks, drains and priorities.
		candidates := api.Candidates(view.Members, service.Selector{Name: "web"})
		for _, d := range service.Select(candidates) {
			if d.Traffic == service.TrafficActive {
				fmt.Println(d.Node.Name, "serves on port", d.Instance.Port)
				return
			}
		}

		select {
		case <-changed:
		case err := <-ended:
			log.Fatal(err)
		}
	}
	// Output: web-1 serves on port 8080
}

// Fire an event, and receive it as the clients of all members can.
func ExampleClient_UserEvent() {
	addr, stop := startAgent() // on a real host, the agent already runs
	defer stop()
	ctx := context.Background()

	c, err := client.Dial(ctx, client.Config{Addr: addr})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()

	// Subscribe first: a stream has no earlier events. It ends with the connection.
	events, err := c.Stream(ctx, "user:flush-cache")
	if err != nil {
		log.Fatal(err)
	}

	const coalesce = false // deliver each event, also a repeat
	if err := c.UserEvent(ctx, "flush-cache", []byte("/products"), coalesce); err != nil {
		log.Fatal(err)
	}

	event, ok := (<-events.C()).(*api.UserEventRecord)
	if !ok {
		log.Fatal("the stream has ended: ", events.Err())
	}
	fmt.Println(event.Name, string(event.Payload))
	// Output: flush-cache /products
}

// startAgent starts the agent web-1 with the service web, and returns its RPC address.
func startAgent() (addr string, stop func()) {
	ctx := context.Background()

	cfg := agent.DefaultConfig()
	cfg.NodeName = "web-1"
	cfg.Bind = "127.0.0.1:0"
	cfg.RPCAddr = "127.0.0.1:0"
	cfg.DNSAddr = ""
	cfg.HTTPAddr = ""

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

	return a.RPCAddr(), func() {
		if err := a.Stop(ctx); err != nil {
			log.Fatal(err)
		}
	}
}
