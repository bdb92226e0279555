module github.com/gossip/gossip/examples

go 1.26.0

require github.com/gossip/gossip/agent v0.0.0-20261225210309-c3c7b3e2a92c

require github.com/hashicorp/go-msgpack/v2 v2.1.5 // indirect
