module "defaults" {
  source    = "./module"
  encrypted = false
}

module "custom" {
  source           = "./module"
  start_join       = ["192.0.2.1"]
  retry_join       = ["192.0.2.2"]
  tags             = { role = "web" }
  event_handlers   = ["user:deploy=/bin/deploy"]
  bind             = "{{ GetPrivateIP }}"
  dns_addr         = "127.0.0.1:53"
  encrypted        = true
  settings         = { log_level = "warn" }
  binary           = "/opt/gossip"
  install_commands = [["sh", "-c", "true"]]
  user             = "agent"
  config_dir       = "/etc/agent"
  state_dir        = "/var/lib/agent"
}

output "defaults" { value = module.defaults }
output "custom" { value = module.custom }
