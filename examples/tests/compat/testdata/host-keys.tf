module "host_keys" {
  source     = "./host"
  invitation = "gossip1-sample"
  join       = { dns = true }
  services = {
    shop = { port = 8000, compose = "/srv/shop/compose.yaml" }
    jobs = { worker = true, dir = "/srv/jobs", unit = "jobs", file_mode = "640", key_file = "/run/secrets/jobs" }
  }
  key_commands = { shop = ["cat", "/run/secrets/shop"] }
  balancers = {
    shop = { type = "haproxy", host = ["a.example.com", "b.example.com"], cert = "/etc/shop.pem", trusted_proxy = "192.0.2.0/24" }
    db   = { type = "haproxy", listen = "0.0.0.0:5432", mode = "tcp" }
  }
}

output "host_keys" {
  value     = module.host_keys
  sensitive = true
}
