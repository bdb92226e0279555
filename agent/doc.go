// Package agent embeds a gossip agent in a Go program.
//
//	cfg := agent.DefaultConfig()
//	cfg.NodeName = "web-1"
//	a, err := agent.New(cfg, agent.Options{LogOutput: os.Stdout})
//	...
//	err = a.Start(ctx)      // joins the configured members
//	c, err := a.Client(ctx) // has all operations of the command line
//	members, err := c.Members(ctx)
//	...
//	err = a.Leave(ctx)
//	err = a.Stop(ctx)
//
// The agent supports only memberlist v0.7.0, because it uses private parts of that library. Make
// sure that no other dependency of your program selects a later version.
package agent
