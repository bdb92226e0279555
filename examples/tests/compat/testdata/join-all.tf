variable "peer" { type = string }

resource "gossip_join" "all" {
  peers       = [var.peer]
  require_all = true
}
