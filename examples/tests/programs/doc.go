// Package programs tests gossip's programs together on loopback, with HAProxy, nginx, DNS servers,
// Terraform and Serf. It also runs the examples, so its working directory is theirs.
package programs
