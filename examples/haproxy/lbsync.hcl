# HAProxy gets the members with the service "web" (-tag svc:web=PORT) as servers.
state_dir = "state"

source "gossip" {
  address = "127.0.0.1:7373" # the agent's RPC
  settle  = "1s"             # for a quick start; omit it in production
}

service "web" {
  endpoint {
    allow_loopback = true # because everything runs on one host
  }
  guard {
    failed_grace = "2s" # a failed member keeps its server for this time
  }
  drain {
    timeout = "10s" # for the running requests of a server that leaves
  }
}

target "haproxy" "edge" {
  config = "haproxy.cfg"
  file {
    dest = "backend.cfg"
  }
  runtime {
    socket = "/run/haproxy/admin.sock" # adds and deletes servers without a reload
  }
  reload {
    master = "/run/haproxy/master.sock" # for changes that require a reload; there are none in this example
  }
  backend "web" {
    service = "web"
    options = "check inter 500ms rise 1 fall 2"
  }
}
