variable "payload" { type = string }

data "gossip_keyring" "this" {}

data "gossip_service" "web" {
  name = "web"
}

resource "gossip_event" "deploy" {
  name    = "deploy"
  payload = var.payload
  wait    = { timeout = "50s" }
}

output "receipts" { value = join(",", [for name, status in gossip_event.deploy.receipts : "${name}:${status}"]) }
output "instances" { value = length(data.gossip_service.web.instances) }
