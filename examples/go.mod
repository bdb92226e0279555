module github.com/gossip/gossip/examples

go 1.26.0

require github.com/gossip/gossip/agent v0.0.0-20261226095344-673368dc7aa1

require github.com/hashicorp/go-msgpack/v2 v2.1.5 // indirect
