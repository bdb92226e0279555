resource "gossip_invitation" "prod" {
  cluster = "prod"
  seeds   = ["seeds.example.com"]
}

resource "gossip_cluster" "prod" {
  invitation = gossip_invitation.prod
}

resource "gossip_entry" "motd" {
  key        = "motd"
  value      = "hello"
  depends_on = [gossip_cluster.prod]
}
