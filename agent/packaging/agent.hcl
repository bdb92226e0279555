# Configuration of the gossip agent. The agent reads all files in this directory that end in .hcl or
# .json. "man gossip" and /usr/share/doc/gossip/docs/settings.md describe the settings.
#
#   test changes:   sudo gossip agent -check -config-dir=/etc/gossip/agent.d
#   apply changes:  sudo systemctl reload gossip

# "gossip init NAME" and "gossip join INVITATION" write the settings of the cluster to 00-cluster.hcl,
# and its encryption key to this file:
keyring_file = "/var/lib/gossip/keyring"

# "gossip service init" sets up a service and its deploys. A service with further settings:
# service {
#   name = "web"
#   port = 8080
#   check {
#     http     = "/health"
#     interval = "5s"
#   }
# }

# A script that installs the value of an entry, as the user gossip; see deploy.md:
# event_handlers = ["entry:release/web=/usr/local/bin/install-web"]
