# Written by 'gossip init' or 'gossip join'. The other files in this directory override these settings.
invitation_file = "/etc/gossip/agent.d/invitation"
data_dir = "/var/db/gossip"
keyring_file = "/var/db/gossip/keyring"
cluster_tokens = true
default_level = "read"
