# Configuration of the gossip agent. The agent reads all files in this directory that end in .hcl or
# .json. "man gossip" and /usr/share/doc/gossip/docs/settings.md describe the settings.
#
#   test changes:   sudo gossip agent -check -config-dir=/etc/gossip/agent.d
#   apply changes:  sudo systemctl reload gossip

# Encryption key. All hosts of a cluster need the same file. The installation creates a new key: copy
# the file of the first host to the others.
keyring_file = "/var/lib/gossip/keyring"

# Two or three hosts of the cluster. The list can be the same on every host.
# retry_join = ["10.0.0.11", "10.0.0.12", "10.0.0.13"]

# A service of this host, with a health check:
# service {
#   name = "web"
#   port = 8080
#   check {
#     http     = "http://localhost:8080/health"
#     interval = "5s"
#   }
# }

# A script that runs on each "gossip event deploy VERSION", as the user gossip:
# event_handlers = ["user:deploy=/usr/local/bin/deploy"]
