# The blocks have no depends_on and only default arguments, and one of the peers has never answered.

variable "peers" { type = set(string) }

resource "gossip_join" "this" {
  peers = var.peers
}

resource "gossip_event" "this" {
  name    = "deploy"
  payload = "v1"
}

resource "gossip_query" "this" {
  name = "release"
}

resource "gossip_entry" "this" {
  key   = "app/a"
  value = "text"
}
