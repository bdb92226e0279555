# All members find this database as db.service.gossip.
resource "gossip_external_service" "db" {
  node         = "rds-1"
  name         = "db"
  address      = "db.example.com"
  port         = 5432
  service_tags = ["primary"]
}
