resource "gossip_invitation" "prod" {
  cluster = "prod"
  seeds   = ["seeds.example.com"]

  lifecycle {
    prevent_destroy = true
  }
}
