# Joins the machines of machines.tf to the host edge, and gives them the release.

terraform {
  required_providers {
    gossip = { source = "gossip/gossip" }
  }
}

variable "machines" {
  type    = number
  default = 3

  validation {
    condition     = var.machines >= 2
    error_message = "A deploy needs two machines: one serves while the other restarts."
  }
}

variable "image" {
  type    = string
  default = "blue"
}

variable "release" {
  type    = string
  default = "v1"
}

variable "boot_timeout" {
  type    = string
  default = "2m"
}

provider "gossip" {
  address = "127.0.0.1:17310" # the RPC port of edge
}

resource "gossip_join" "web" {
  peers       = [for name, address in local.machines : "${name}/${address}"]
  require_all = true # deploy nothing while a machine is down
  timeouts    = { create = var.boot_timeout, update = var.boot_timeout }
}

resource "gossip_event" "deploy" {
  name       = "deploy-web"
  payload    = var.release
  coalesce   = true           # skip a release that arrives late
  triggers   = local.machines # a new machine has missed the event, so fire it again
  depends_on = [gossip_join.web]

  # Wait until exactly these machines serve. Terraform destroys old machines only afterwards.
  gate = {
    service       = "web"
    filter_tags   = { machine = join("|", keys(local.machines)) }
    min_responses = length(local.machines)
    timeout       = "2m"
  }
}

output "machines" {
  value = local.machines
}
