retry_interval = "1s"

# The access rules of "gossip join". 65532 is the user and the group of the image.
cluster_tokens = true
admin_group    = "65532"
default_level  = "discover"
