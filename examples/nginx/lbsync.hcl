# nginx gets the members with the service "web" (-tag svc:web=PORT) as servers of its upstream.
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
}

target "nginx" "www" {
  config = "nginx.conf"
  file {
    dest = "upstream.conf"
    # Without -p, nginx would put its files into a directory of root.
    check_installed = ["nginx", "-t", "-q", "-p", ".", "-c", "nginx.conf"]
  }
  reload {
    pid_file     = "nginx.pid"
    min_interval = "5s" # collect the changes of 5 s in one reload
  }
  upstream "web" {
    service = "web"
    options = "max_fails=0" # one bad request must not mark all servers as down
  }
}
