variable "seed" { type = string }

resource "gossip_invitation" "this" {
  cluster = "prod"
  seeds   = [var.seed]
}

resource "gossip_cluster" "this" {
  invitation = gossip_invitation.this
  timeouts   = { create = "50s" }
}

output "founded" { value = gossip_cluster.this.founded }

output "invitation" {
  value     = gossip_invitation.this.invitation
  sensitive = true
}
