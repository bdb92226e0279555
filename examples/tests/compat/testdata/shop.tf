variable "release" { type = string }

resource "gossip_deploy" "shop" {
  service        = "shop"
  release        = var.release
  min_hosts      = 1
  wait_for_hosts = "50s"
  waves          = [1, "100%"]
  drain          = "0s"
  watch          = "0s"
  timeouts       = { create = "50s", update = "50s" }
}

output "complete" { value = gossip_deploy.shop.complete }
