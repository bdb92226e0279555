// Command terraform-provider-gossip is the gossip provider for Terraform and OpenTofu, which start
// it as a plugin. With -debug, it can be started in a debugger, and prints how Terraform can
// connect to it. The command install copies it to the folder in which both find it.
package main

import "github.com/gossip/gossip/terraform-provider/internal/plugin"

// The build sets version and commit (-ldflags "-X main.version=v1.2.3").
var version, commit string

func main() { plugin.Main(version, commit) }
