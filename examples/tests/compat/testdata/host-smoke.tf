module "host_smoke" {
  source     = "./host"
  invitation = "gossip1-sample"
  services = {
    shop = { port = 8000, check = "/health", smoke = "/products?a=b&c", compose = "/srv/shop/compose.yaml" }
  }
}

output "host_smoke" {
  value     = module.host_smoke
  sensitive = true
}
