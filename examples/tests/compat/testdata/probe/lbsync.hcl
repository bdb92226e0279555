# Each kind of block, with only the keys that it requires.
source "gossip" {}

service "web" {}
service "memcached" {}
service "redis" {}

target "haproxy" "haproxy" {
  config = "haproxy.cfg"
  file { dest = "backend.cfg" }
  runtime { socket = "admin.sock" }
  reload { pid_file = "haproxy.pid" }
  backend "web" { service = "web" }
}

target "nginx" "nginx" {
  file { dest = "upstream.conf" }
  reload { pid_file = "nginx.pid" }
  upstream "web" { service = "web" }
}

target "twemproxy" "twemproxy" {
  file { dest = "pools.yml" }
  restart { command = ["true"] }
  pool "memcached" {
    service = "memcached"
    listen  = "127.0.0.1:19006"
  }
  pool "redis" {
    service = "redis"
    listen  = "127.0.0.1:19007"
    redis   = true
  }
}

target "template" "template" {
  services = ["web"]
  file {
    dest     = "out"
    template = "template"
  }
}
