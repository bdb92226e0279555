module github.com/gossip/gossip/examples

go 1.26.0

require (
	github.com/gossip/gossip/agent v0.0.0-20261229213420-6ff5dced1594
	golang.org/x/sys v0.49.0
)

require github.com/hashicorp/go-msgpack/v2 v2.1.5 // indirect
