terraform {
  required_providers {
    gossip = { source = "gossip/gossip" }
  }
}

variable "release" {
  type    = string
  default = "v2"
}

provider "gossip" {
  address = "127.0.0.1:17303" # the RPC port of web-3
}

resource "gossip_join" "web_3" {
  peers = ["127.0.0.1:17901"] # the gossip port of web-1
}

resource "gossip_event" "deploy" {
  name       = "deploy"
  payload    = var.release
  coalesce   = true # skip a release that arrives late
  depends_on = [gossip_join.web_3]
}

output "handlers" {
  value = gossip_event.deploy.receipts
}
