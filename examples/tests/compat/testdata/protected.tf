resource "gossip_entry" "protected" {
  depends_on = [gossip_join.this]

  key              = "app/protected"
  value            = "v1"
  protect          = true
  delete_protected = true
  rollout {
    service       = "web"
    no_drain      = true
    watch         = "0s"
    force         = true
    ignore_checks = ["role"]
  }
}
