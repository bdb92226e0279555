# Each web host has run `gossip service init web`. The release reaches one host first. If it fails
# there, that host returns to the release before, and the apply fails.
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
