// Package plugin is the command line of the provider.
package plugin

import (
	"context"
	"flag"
	"fmt"
	"log"

	"github.com/hashicorp/terraform-plugin-framework/providerserver"

	"github.com/gossip/gossip/agent/buildinfo"
	"github.com/gossip/gossip/terraform-provider/internal/provider"
)

// Main serves the provider until Terraform stops it. The linker may have set version and commit.
func Main(version, commit string) {
	debug := flag.Bool("debug", false, "run outside of Terraform, and print how Terraform can "+
		"connect")
	printVersion := flag.Bool("version", false, "print the version and the commit")
	flag.Parse()
	build := buildinfo.Read(version, commit)
	if *printVersion || flag.Arg(0) == "version" {
		fmt.Println("terraform-provider-gossip", build)
		return
	}
	err := providerserver.Serve(context.Background(), provider.New(build.Version), providerserver.ServeOpts{
		Address:         "registry.terraform.io/gossip/gossip",
		Debug:           *debug,
		ProtocolVersion: 6,
	})
	if err != nil {
		log.Fatal(err)
	}
}
