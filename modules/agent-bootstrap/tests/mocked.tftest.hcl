# Output of the module. It has no provider, so no mocks are needed.

variables {
  settings  = { default_level = "read" }
  encrypted = false
}

run "renders" {
  command = apply

  variables {
    retry_join       = ["10.0.0.2", "10.0.0.3:7946"]
    tags             = { role = "web" }
    encrypted        = true
    settings         = { log_level = "warn", default_level = "none" }
    install_commands = [["install", "/mnt/gossip", "/usr/local/bin/gossip"]]
  }

  assert {
    condition     = jsondecode(output.agent_config).retry_join[1] == "10.0.0.3:7946" && jsondecode(output.agent_config).log_level == "warn"
    error_message = "the configuration is not what was asked for"
  }

  assert {
    condition     = jsondecode(output.agent_config).keyring_file == "/var/lib/gossip/keyring" && !contains(keys(jsondecode(output.agent_config)), "start_join")
    error_message = "the keyring is missing, or a setting that nobody made is there"
  }

  assert {
    condition     = startswith(output.cloud_init, "#cloud-config\n") && yamldecode(output.cloud_init).write_files[0].content == output.agent_config
    error_message = "the user data has no configuration"
  }

  assert {
    condition     = yamldecode(output.cloud_init).write_files[1].content == output.systemd_unit && yamldecode(output.cloud_init).runcmd[0][0] == "install"
    error_message = "the user data has no unit, or does not install first"
  }

  assert {
    condition     = strcontains(output.systemd_unit, "ExecStart=/usr/local/bin/gossip agent -config-dir=/etc/gossip\n")
    error_message = "the unit does not start the agent"
  }
}

run "no_key" {
  command = plan

  variables {
    encrypted = null
  }

  expect_failures = [output.cloud_init]
}

run "no_key_by_choice" {
  command = plan

  assert {
    condition     = !strcontains(output.cloud_init, "keyring")
    error_message = "the agent expects a keyring"
  }
}

run "key_in_settings" {
  command = plan

  variables {
    encrypted = null
    settings  = { default_level = "read", keyring_file = "/etc/keyring" }
  }

  assert {
    condition     = strcontains(output.cloud_init, "/etc/keyring")
    error_message = "the agent does not read the keyring"
  }
}

run "bad_user" {
  command = plan

  variables {
    user = "no such user"
  }

  expect_failures = [var.user]
}

run "bad_state" {
  command = plan

  variables {
    state_dir = "/tmp/x"
  }

  expect_failures = [var.state_dir]
}

run "restart_sec" {
  command = plan

  variables {
    restart_sec = "1"
  }

  assert {
    condition     = strcontains(output.cloud_init, "RestartSec=1\n")
    error_message = "the unit does not have the pause"
  }
}

run "bad_restart_sec" {
  command = plan

  variables {
    restart_sec = "soon"
  }

  expect_failures = [var.restart_sec]
}

run "no_access_rules" {
  command = plan

  variables {
    settings = { log_level = "warn", rpc_auth = null }
  }

  expect_failures = [output.cloud_init]
}

run "only_admin_group" {
  command = plan

  variables {
    settings = { admin_group = "gossip" }
  }

  expect_failures = [output.cloud_init]
}

run "no_access_rules_by_choice" {
  command = plan

  variables {
    settings       = {}
    restrict_users = false
  }

  assert {
    condition     = output.agent_config == jsonencode({ leave_on_terminate = true, snapshot_path = "/var/lib/gossip/snapshot" })
    error_message = "the user data of existing machines has changed"
  }
}

run "restrict_users" {
  command = plan

  variables {
    settings       = {}
    user           = "agent"
    restrict_users = true
  }

  assert {
    condition     = jsondecode(output.agent_config).default_level == "discover" && jsondecode(output.agent_config).admin_group == "agent"
    error_message = "other users can read values, or the group of the agent cannot"
  }

  assert {
    condition     = jsondecode(output.agent_config).cluster_tokens
    error_message = "other users cannot use the tokens of the cluster"
  }
}

run "never_gives_up" {
  command = plan

  assert {
    condition     = strcontains(split("[Service]", output.systemd_unit)[0], "\nStartLimitIntervalSec=0\n")
    error_message = "the agent stays down after five failed starts"
  }
}

run "keep_handlers" {
  command = plan

  variables {
    keep_handlers = true
  }

  assert {
    condition     = strcontains(output.cloud_init, "KillMode=process\n")
    error_message = "the unit ends handlers with the agent"
  }
}

# A root module cannot have a sensitive output without declaring it, so this test calls the module.
run "invitation" {
  command = apply

  module {
    source = "./tests/invited"
  }

  assert {
    condition     = jsondecode(output.agent_config).invitation_file == "/etc/gossip/invitation" && !strcontains(output.agent_config, "gossip1-")
    error_message = "the configuration does not name the invitation, or contains it"
  }

  assert {
    condition     = yamldecode(output.cloud_init).write_files[2] == { path = "/etc/gossip/invitation", content = "gossip1-abc", permissions = "0600" }
    error_message = "the user data has no invitation, or other users can read its file"
  }

  assert {
    condition     = join(" ", yamldecode(output.cloud_init).runcmd[0]) == "chown gossip /etc/gossip/invitation"
    error_message = "the agent cannot read the invitation when it starts"
  }
}

run "invitation_file" {
  command = plan

  variables {
    invitation_file = "/run/secrets/gossip"
    encrypted       = null
  }

  assert {
    condition     = jsondecode(output.agent_config).invitation_file == "/run/secrets/gossip" && length(yamldecode(output.cloud_init).write_files) == 2
    error_message = "the agent does not read the file, or the user data overwrites it"
  }
}

run "bad_invitation_file" {
  command = plan

  variables {
    invitation_file = "invitation"
  }

  expect_failures = [var.invitation_file]
}

run "path_as_invitation" {
  command = plan

  variables {
    invitation = "/run/secrets/gossip"
  }

  expect_failures = [var.invitation]
}
