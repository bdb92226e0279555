state_dir = "state"
http      = "$IP:19004"

source "gossip" {
  address = "$RPC"
  settle  = "0s"
}

service "web" {
  endpoint { allow_loopback = true }
  guard { failed_grace = "never" }
  drain { timeout = "1h" }
}

service "store" {
  endpoint { allow_loopback = true }
}

target "haproxy" "edge" {
  config = "haproxy.cfg"
  file { dest = "backend.cfg" }
  runtime {
    socket  = "admin.sock"
    timeout = "30s"
  }
  reload { master = "master.sock" }
  backend "web" {
    service   = "web"
    servers   = "slots"
    options   = "maxconn 10"
    probation = false
  }
}

target "twemproxy" "kv" {
  file { dest = "pools.yml" }
  restart {
    command      = ["sh", "-c", "echo restart >restart"]
    stats        = "$IP:19008"
    min_interval = "0s"
  }
  pool "store" {
    service = "store"
    listen  = "$IP:19006"
    redis   = true
  }
}
