state_dir = "$DIR/lbsync"

source "gossip" {
  address = "$RPC"
  settle  = "100ms"
}

service "routes" {
  routes = ["example.com"]
  endpoint { allow_loopback = true }
}
