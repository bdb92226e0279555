resource "gossip_entry" "rolled_out" {
  key   = "app/release"
  value = "v1"
  rollout {
    service  = "web"
    no_drain = true
    watch    = "0s"
  }
}
