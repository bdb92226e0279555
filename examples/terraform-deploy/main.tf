# From nothing to a release in one apply: makes an invitation, starts three agents with it,
# bootstraps the cluster, and rolls out a release.

terraform {
  required_providers {
    gossip = {
      source = "gossip/gossip"
    }
  }
}

variable "program" {
  description = "Path of the gossip binary."
  type        = string
}

variable "hosts" {
  description = "The hosts by name: the directory and the addresses of the agent."
  type        = map(object({ dir = string, rpc = string, gossip = string }))
}

variable "release" {
  description = "What to deploy."
  type        = string
}

# The hosts depend on the invitation, so its provider must not depend on them.
provider "gossip" {
  alias = "offline"
}

resource "gossip_invitation" "demo" {
  provider = gossip.offline
  cluster  = "demo"
  seeds    = values(var.hosts)[*].gossip
}

# These processes stand for machines. Those would get the invitation in their user data, from the
# module host.
resource "terraform_data" "host" {
  for_each = var.hosts
  input    = each.value

  provisioner "local-exec" {
    working_dir = self.input.dir
    environment = { GOSSIP = var.program, GOSSIP_INVITATION = gossip_invitation.demo.invitation }
    command     = <<-END
      "$GOSSIP" agent -node=${each.key} -bind=${self.input.gossip} -rpc-addr=${self.input.rpc} \
        -config-file=agent.hcl -data-dir=data >agent.log 2>&1 &
      echo $! >agent.pid
    END
  }

  provisioner "local-exec" {
    when        = destroy
    working_dir = self.input.dir
    command     = "kill $(cat agent.pid); rm agent.pid"
  }
}

provider "gossip" {
  address = terraform_data.host["web-1"].output.rpc
}

resource "gossip_cluster" "demo" {
  invitation = gossip_invitation.demo
}

# A rollout selects the members that are there when it starts.
resource "gossip_barrier" "web" {
  tags       = { role = "web" }
  min_alive  = length(var.hosts)
  depends_on = [gossip_cluster.demo]
}

# The handler of entry:release/web installs the release.
resource "gossip_entry" "release" {
  key     = "release/web"
  value   = var.release
  protect = true

  rollout {
    tags  = gossip_barrier.web.tags
    drain = "100ms" # the defaults are longer
    watch = "100ms"
  }
}
