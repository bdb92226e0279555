state_dir = "$DIR/lbsync"

source "gossip" {
  address = "$RPC"
  settle  = "100ms"
}

service "shop" {
  endpoint { allow_loopback = true }
}

target "haproxy" "edge" {
  config = "shop-haproxy.cfg"
  file { dest = "backend.cfg" }
  runtime { socket = "$DIR/admin.sock" }
  reload { master = "$DIR/master.sock" }
  backend "shop" { service = "shop" }
}
