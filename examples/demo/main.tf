# Joins the agent that Terraform talks to, and then announces a release. To choose between
# the resources, see docs/reference/terraform/provider.md#event-entry-or-deploy.

terraform {
  required_providers {
    gossip = { source = "gossip/gossip" }
  }
}

variable "agent" { type = string } # RPC address of the agent to work through
variable "peer" { type = string }  # gossip address of any member of the cluster
variable "release" { type = string }

provider "gossip" {
  address = var.agent
}

resource "gossip_join" "this" {
  peers = [var.peer]
}

resource "gossip_event" "deploy" {
  name       = "deploy"
  payload    = var.release
  coalesce   = true # skip a release that arrives late
  depends_on = [gossip_join.this]
}

data "gossip_members" "web" {
  tags       = { role = "web" }
  depends_on = [gossip_join.this]
}

output "web" {
  value = data.gossip_members.web.names
}
