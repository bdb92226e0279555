# nutcracker gets the members with the services "cache" and "store" (-tag svc:cache=PORT) as servers of
# its two pools.
state_dir = "state"

source "gossip" {
  address = "127.0.0.1:7373" # the agent's RPC
  settle  = "2s"             # for a quick start; omit it in production
}

service "cache" {
  endpoint {
    allow_loopback = true # because everything runs on one host
  }
  drain { timeout = "2s" } # default: 2m, so that a host can reboot without a restart of nutcracker
}

service "store" {
  endpoint {
    allow_loopback = true
  }
}

target "twemproxy" "kv" {
  file {
    dest = "pools.yml"
  }
  restart {
    command      = ["sh", "restart"] # with systemd: ["systemctl", "restart", "nutcracker"]
    stats        = "127.0.0.1:22222"
    min_interval = "3s" # default: 5s; a restart cuts all client connections
  }
  pool "cache" {
    service = "cache"
    listen  = "127.0.0.1:22121"
  }
  pool "store" {
    service = "store"
    listen  = "127.0.0.1:22122"
    redis   = true
  }
}
