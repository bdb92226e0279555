// Package plugin is the command line of the provider.
package plugin

import (
	"context"
	"flag"
	"fmt"
	"log"
	"os"

	"github.com/hashicorp/terraform-plugin-framework/providerserver"

	"github.com/gossip/gossip/agent/x/buildinfo"
	"github.com/gossip/gossip/terraform-provider/internal/provider"
	"github.com/gossip/gossip/terraform-provider/internal/session"
)

const usage = `Usage: terraform-provider-gossip [options] [install | version]

  Terraform and OpenTofu start this program as a plugin.

Commands:
  install  Copy this program to the plugin directory of Terraform and OpenTofu
  version  Print the version and the commit

Options:
`

// Main runs the command install or version. Without one of them, it serves the provider until
// Terraform stops it. The linker may have set version and commit.
func Main(version, commit string) {
	debug := flag.Bool("debug", false, "run outside of Terraform, and print how Terraform can "+
		"connect")
	printVersion := flag.Bool("version", false, "print the version and the commit")
	flag.Usage = func() {
		fmt.Fprint(os.Stderr, usage)
		flag.PrintDefaults()
	}
	flag.Parse()

	build := buildinfo.Read(version, commit)
	if *printVersion || flag.Arg(0) == "version" {
		fmt.Println("terraform-provider-gossip", build)
		return
	}

	if flag.Arg(0) == "install" {
		if flag.NArg() > 1 {
			flag.Usage()
			os.Exit(2)
		}
		if err := installSelf(os.Stdout, build.Version); err != nil {
			fmt.Fprintln(os.Stderr, "terraform-provider-gossip: cannot install:", err)
			os.Exit(1)
		}
		return
	}

	err := providerserver.Serve(context.Background(), provider.New(build.Version), providerserver.ServeOpts{
		Address:         "registry.terraform.io/" + source,
		Debug:           *debug,
		ProtocolVersion: 6,
	})
	session.LogOut()
	if err != nil {
		log.Fatal(err)
	}
}
