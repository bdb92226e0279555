package main

import "github.com/gossip/gossip/agent"

func probeSettings() any { return agent.DefaultConfig() }
