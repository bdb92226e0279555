variable "peer" { type = string }
variable "key" { type = string }

resource "gossip_join" "this" {
  peers = [var.peer]
}

resource "gossip_barrier" "this" {
  min_alive = 2
}

resource "gossip_tags" "this" {
  tags = { release = "v1" }
}

resource "gossip_event" "this" {
  depends_on = [gossip_join.this]

  name       = "deploy"
  payload    = "v1"
  triggers   = { a = "b" }
  wait       = { timeout = "50s" }
  gate       = { query = "release", expect = "v1" }
  on_destroy = { name = "undeploy" }
}

resource "gossip_query" "this" {
  depends_on = [gossip_join.this]

  name          = "release"
  min_responses = 2
}

resource "gossip_key" "this" {
  key_wo         = var.key
  key_wo_version = "1"
}

resource "gossip_primary_key" "this" {
  key_id = gossip_key.this.key_id
}
