# A value that reaches one web server first. If a handler or a check fails, all return to the
# stable value and the apply fails.
resource "gossip_entry" "release" {
  key     = "release/web"
  value   = "v42"
  protect = true # only rollouts may change it

  rollout {
    service = "web"
    waves   = [1, "25%", "100%"]
    watch   = "30s"
  }
}

# A setting on all nodes. Each node runs its handler entry:app/=COMMAND. The apply succeeds only if
# all live members have the entry and their handlers have succeeded. For a file, use the function file.
resource "gossip_entry" "limits" {
  key   = "app/limits.json"
  value = jsonencode({ requests = 100 })
  wait  = { timeout = "1m" }
}
