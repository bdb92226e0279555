module github.com/gossip/gossip/examples

go 1.26.0

require (
	github.com/gossip/gossip/agent v0.0.0-20261229231311-ed8ff2deaca6
	golang.org/x/sys v0.49.0
)

require github.com/hashicorp/go-msgpack/v2 v2.1.5 // indirect
