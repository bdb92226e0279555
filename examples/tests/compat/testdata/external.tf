resource "gossip_external_service" "this" {
  depends_on = [gossip_join.this]

  node         = "rds-1"
  name         = "sql"
  address      = "127.0.0.2"
  port         = 19007
  service_tags = ["primary"]
  meta         = { rack = "r1" }
}
