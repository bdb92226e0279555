# Test with a real gossip agent with encryption at GOSSIP_RPC_ADDR. At the end, the cluster uses its
# old key again, so that the test can remove its keys.

run "before" {
  module {
    source = "./tests/keyring"
  }
}

run "first" {
  command = apply

  variables {
    key         = "AAECAwQFBgcICQoLDA0ODw=="
    key_version = "1"
  }

  assert {
    condition     = output.complete && output.key_id == "31326cd8db972390f0a41fe9354e3830"
    error_message = "not every node has the key"
  }
}

run "again" {
  command = apply

  variables {
    key         = "EBESExQVFhcYGRobHB0eHw=="
    key_version = "2"
  }

  # This is the fingerprint of the first key. OpenTofu rejects run.first here, and then skips the run "back".
  assert {
    condition     = output.key_id != "31326cd8db972390f0a41fe9354e3830"
    error_message = "the key was not rotated"
  }
}

run "back" {
  module {
    source = "./tests/primary"
  }

  variables {
    key_id = run.before.primary_id
  }
}
