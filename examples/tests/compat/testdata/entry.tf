resource "gossip_entry" "this" {
  key   = "app/a"
  value = "text"
  wait  = { timeout = "50s" }
}
