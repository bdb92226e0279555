terraform {
  required_providers {
    gossip = {
      source = "gossip/gossip"
    }
  }
}

# Agent on this machine, with the token from GOSSIP_RPC_AUTH. To reach another machine, write
# "ssh://USER@HOST".
provider "gossip" {
  address = "127.0.0.1:7373"
}
