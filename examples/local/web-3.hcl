node_name = "web-3"
tags      = { role = "web", port = "18083", zone = "east" }

event_handlers = ["user:deploy=./deploy"]

# The agents share one machine, so each has its own ports and directory.
bind      = "127.0.0.1:17903"
rpc_addr  = "127.0.0.1:17303"
dns_addr  = "127.0.0.1:18603"
http_addr = "127.0.0.1:18503"
data_dir  = "run/web-3"
