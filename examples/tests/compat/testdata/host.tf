module "host_defaults" {
  source     = "./host"
  invitation = "gossip1-sample"
  balancers  = { web = { type = "nginx", listen = ":80" } }
}

module "host_custom" {
  source          = "./host"
  invitation_file = "/run/secrets/invitation"
  downloads       = { "https://example.com/gossip.deb?a=b" = sha256("sample") }
  packages        = ["haproxy", "docker.io"]
  commands        = [["sh", "-c", "echo 'a b'"]]
  join            = { node = "web-1", bind = "192.0.2.1", advertise = "192.0.2.2", dns = true }
  files = {
    "/srv/web/compose.yaml" = { content = "services: {}" }
    "/srv/api/install"      = { content = "#!/bin/sh", mode = "0755" }
  }
  services = {
    web = { port = 8080, check = "/health", compose = "/srv/web/compose.yaml" }
    api = { port = 8081, run = "/srv/api/install" }
  }
  balancers        = { web = { type = "haproxy", listen = ":80" } }
  balancer_timeout = 60
}

output "host_defaults" {
  value     = module.host_defaults
  sensitive = true
}

output "host_custom" {
  value     = module.host_custom
  sensitive = true
}
