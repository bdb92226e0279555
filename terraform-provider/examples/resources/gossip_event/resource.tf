# Fires an event when the web servers change, and waits until all handlers have finished.
data "gossip_members" "web" {
  tags = { role = "web" }
}

resource "gossip_event" "reload" {
  name     = "reload"
  triggers = { web = data.gossip_members.web.digest }
}

# A deploy by a handler of your own. This also works with Serf agents.
variable "release" {
  type = string
}

# Fires the event `deploy`. The apply succeeds when 90 % of the web servers respond to the query
# `release` with the new release. After five minutes it fails and lists the other servers.
resource "gossip_event" "deploy" {
  name     = "deploy"
  payload  = var.release
  coalesce = true # skip a release that arrives late

  gate = {
    query       = "release"
    filter_tags = { role = "web" }
    expect      = var.release
    min_percent = 90
    timeout     = "5m"
  }
}
