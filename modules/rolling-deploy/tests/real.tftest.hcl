# Test with real agents, one of them at GOSSIP_RPC_ADDR. They need the tag wave=canary or wave=rest,
# a handler for the event deploy, and one that responds to the query release with "v1".

run "deploys" {
  command = apply

  variables {
    release = "v1"
    waves   = ["canary", "rest"]
  }

  assert {
    condition     = length(output.approved["canary"]) == 1 && length(output.approved["rest"]) == 1
    error_message = "a wave was not approved by its member"
  }
}
