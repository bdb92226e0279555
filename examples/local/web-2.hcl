node_name = "web-2"
tags      = { role = "web", port = "18082", zone = "west" }

event_handlers = ["user:deploy=./deploy"]
start_join     = ["127.0.0.1:17901"] # web-1

# The agents share one machine, so each has its own ports and directory.
bind      = "127.0.0.1:17902"
rpc_addr  = "127.0.0.1:17302"
dns_addr  = "127.0.0.1:18602"
http_addr = "127.0.0.1:18502"
data_dir  = "run/web-2"
