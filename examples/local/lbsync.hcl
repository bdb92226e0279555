state_dir = "run/lbsync"

source "gossip" {
  address = "127.0.0.1:17301" # web-1
  settle  = "1s"              # for a quick start; omit it in production
}

service "web" {
  endpoint {
    allow_loopback = true # because everything runs on one machine
  }
  guard {
    failed_grace = "1s" # a failed member keeps its server for this time; the default is 10s
  }
}

target "haproxy" "edge" {
  config = "haproxy.cfg"
  file {
    dest = "run/backend.cfg"
  }
  runtime {
    socket = "127.0.0.1:18090" # adds and deletes servers without a reload
  }
  reload {
    pid_file = "run/haproxy.pid"
  }
  backend "web" {
    service = "web"
    options = "check inter 1s rise 1"
  }
}
