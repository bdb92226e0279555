resource "gossip_entry" "this" {
  depends_on = [gossip_join.this]

  key   = "app/a"
  value = "text"
  wait  = { timeout = "50s" }
}
