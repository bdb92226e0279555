package main

import "github.com/gossip/gossip/lbsync/internal/config"

func probeSettings() any {
	settings, err := config.Load("lbsync.hcl")
	if err != nil {
		panic(err)
	}
	return settings
}
