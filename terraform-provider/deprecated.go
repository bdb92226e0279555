// Command terraform-provider is the provider at the path that existing build scripts use.
//
// Deprecated: Use cmd/terraform-provider-gossip, which installs under the name that Terraform expects.
package main

import "github.com/gossip/gossip/terraform-provider/internal/plugin"

// The build sets version and commit (-ldflags "-X main.version=v1.2.3").
var version, commit string

func main() { plugin.Main(version, commit) }
