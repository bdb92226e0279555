node_name = "web-1"
tags      = { role = "web", port = "18081", zone = "east" }

event_handlers = ["user:deploy=./deploy"]

# The agents share one machine, so each has its own ports and directory.
bind      = "127.0.0.1:17901"
rpc_addr  = "127.0.0.1:17301"
dns_addr  = "127.0.0.1:18601"
http_addr = "127.0.0.1:18501"
data_dir  = "run/web-1"
