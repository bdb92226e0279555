resource "gossip_entry" "rolled_out" {
  depends_on = [gossip_join.this]

  key   = "app/release"
  value = "v1"
  rollout {
    service  = "web"
    no_drain = true
    watch    = "0s"
  }
}
