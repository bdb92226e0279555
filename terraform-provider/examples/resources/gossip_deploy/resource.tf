# Each web host has run `gossip service init web`. The release reaches one host first. If it fails
# there, that host returns to the previous release, and the apply fails.
resource "gossip_deploy" "web" {
  service = "web"
  release = "v42"
}

# Three hosts that the same apply creates, and an approval after the first of them.
resource "gossip_deploy" "api" {
  service     = "api"
  release     = "v7"
  min_hosts   = 3
  watch       = "1m"
  pause_after = 1
}

# The Compose file, settings and secrets roll out and back with the release. A changed file is a new
# release. The state has only the paths and an ID.
resource "gossip_deploy" "shop" {
  service   = "shop"
  release   = "v2"
  files_dir = "${path.module}/deploy"
  key_file  = "${path.module}/shop.deploy-key"
}
