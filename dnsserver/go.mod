module github.com/gossip/gossip/dnsserver

go 1.27.0

require (
	github.com/dchest/siphash v1.2.3
	github.com/miekg/dns v1.1.76
	golang.org/x/net v0.65.0
	golang.org/x/sys v0.51.0
)
