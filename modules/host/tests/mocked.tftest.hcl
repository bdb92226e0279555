# Output of the module. It has no provider, so no mocks are needed.

variables {
  invitation = "gossip1-abc"
}

run "packages_in_the_image" {
  command = plan

  assert {
    condition     = endswith(base64decode(yamldecode(output.cloud_init).write_files[1].content), "}\n\ngossip join -no-wait @/root/gossip-host/invitation\nrm -r /root/gossip-host\n")
    error_message = "the script does more than to join"
  }

  assert {
    condition     = yamldecode(output.cloud_init).write_files[0] == { path = "/root/gossip-host/invitation", content = "gossip1-abc", permissions = "0600" }
    error_message = "the user data has no invitation, or other users can read its file"
  }

  assert {
    condition     = startswith(output.cloud_init, "#cloud-config\n") && yamldecode(output.cloud_init).runcmd == [["sh", "/root/gossip-host/setup"]]
    error_message = "cloud-init does not report the result of the script"
  }
}

run "files" {
  command = plan

  variables {
    files = {
      "/srv/a b: c" = { content = "\t- ' \" $${RELEASE} \u0085 \u007f ü\r\n\n" }
      "/srv/run"    = { content = "", mode = 755 }
    }
    services = { web = { port = 8080, run = "/srv/run", compose = null } }
  }

  assert {
    condition = alltrue([for file in slice(yamldecode(output.cloud_init).write_files, 0, 2) :
      base64decode(file.content) == var.files[file.path].content && file.permissions == (file.path == "/srv/run" ? "0755" : "0644")
    ])
    error_message = "a file has another content or mode"
  }
}

run "invitation_file" {
  command = plan

  variables {
    invitation      = null
    invitation_file = "/run/secrets/gossip"
  }

  assert {
    condition     = strcontains(base64decode(one(yamldecode(output.cloud_init).write_files).content), "-no-wait @/run/secrets/gossip\n")
    error_message = "join does not read the file"
  }
}

run "no_invitation" {
  command = plan

  variables {
    invitation = null
  }

  expect_failures = [output.cloud_init]
}

run "two_invitations" {
  command = plan

  variables {
    invitation_file = "/run/invitation"
  }

  expect_failures = [output.cloud_init]
}

run "program_not_executable" {
  command = plan

  variables {
    files    = { "/srv/run" = { content = "" } }
    services = { web = { port = 80, run = "/srv/run" } }
  }

  expect_failures = [output.cloud_init]
}

run "bad_texts" {
  command = plan

  variables {
    invitation       = "/run/secrets/gossip"
    invitation_file  = "invitation"
    downloads        = { "https://example.com/gossip.tar.gz" = sha256("") }
    packages         = ["haproxy nginx"]
    files            = { "srv/a" = { content = "" } }
    commands         = [[]]
    join             = { dns = "yes" }
    services         = { "-remove" = { port = 80 } }
    balancers        = { "a b" = { type = "nginx", listen = ":80" } }
    balancer_timeout = 0.5
  }

  expect_failures = [var.invitation, var.invitation_file, var.downloads, var.packages, var.files, var.commands, var.join, var.services, var.balancers, var.balancer_timeout]
}

run "misspelled_options" {
  command = plan

  variables {
    files     = { "/a" = { content = "", permissions = "0600" } }
    join      = { advertize = "10.0.0.2" }
    services  = { web = { port = 80, chek = "/health" } }
    balancers = { web = { type = "nginx", listen = ":80", port = 80 } }
  }

  expect_failures = [var.files, var.join, var.services, var.balancers]
}

run "missing_values" {
  command = plan

  variables {
    downloads = { "https://example.com/a.deb" = "" }
    packages  = [null]
    files     = { "/a" = { mode = "0600" } }
    commands  = [["echo", null]]
    services  = { web = { check = "/health" } }
    balancers = { web = { type = "nginx" } }
  }

  expect_failures = [var.downloads, var.packages, var.files, var.commands, var.services, var.balancers]
}

run "out_of_range" {
  command = plan

  variables {
    packages  = ["haproxy-"]
    files     = { "/a" = { content = "", mode = "0999" } }
    services  = { web = { port = 65536 } }
    balancers = { web = { type = "nginx", listen = ":65536" } }
  }

  expect_failures = [var.packages, var.files, var.services, var.balancers]
}

run "contradictions" {
  command = plan

  variables {
    downloads = { "https://example.com/a.deb" = sha256(""), "https://example.com/b.rpm?a.deb" = sha256("") }
    services  = { web = { port = 80, compose = "/a", run = "/b" } }
    balancers = { a = { type = "nginx", listen = ":80" }, b = { type = "haproxy", listen = ":80" } }
  }

  expect_failures = [var.downloads, var.services, var.balancers]
}

run "key_as_path" {
  command = plan

  variables {
    services     = { web = { port = 80, compose = "/a", key_file = "gossip-host-key-1:web:abc" } }
    key_commands = { web = [] }
  }

  expect_failures = [var.services, var.key_commands]
}

run "key_in_a_command" {
  command = plan

  variables {
    services     = { web = { port = 80, compose = "/a" } }
    key_commands = { web = ["echo", "gossip-host-key-1:web:abc"] }
  }

  expect_failures = [output.cloud_init]
}

run "key_in_a_file" {
  command = plan

  variables {
    files = { "/k" = { content = "gossip-host-key-1:web:abc" } }
  }

  expect_failures = [output.cloud_init]
}

run "key_of_no_service" {
  command = plan

  variables {
    key_commands = { web = ["vault"] }
  }

  expect_failures = [output.cloud_init]
}

run "two_keys" {
  command = plan

  variables {
    services     = { web = { port = 80, compose = "/a", key_file = "/k" } }
    key_commands = { web = ["vault"] }
  }

  expect_failures = [output.cloud_init]
}

run "dir_without_key" {
  command = plan

  variables {
    services = { web = { port = 80, dir = "/a", unit = "a" } }
  }

  expect_failures = [output.cloud_init]
}

run "dir_alone" {
  command = plan

  variables {
    services = { web = { port = 80, dir = "/a", key_file = "/k" } }
  }

  expect_failures = [var.services]
}

run "unit_alone" {
  command = plan

  variables {
    services = { web = { port = 80, unit = "a" } }
  }

  expect_failures = [var.services]
}

run "file_mode_alone" {
  command = plan

  variables {
    services = { web = { port = 80, file_mode = 644 } }
  }

  expect_failures = [var.services]
}

# Changed user data can replace hosts, so the line of a service with only a port must stay.
run "shared_port" {
  command = plan

  variables {
    balancers = {
      api   = { type = "haproxy", host = "api.example.com", listen = null, cert = null, trusted_proxy = [] }
      cache = { type = "haproxy", listen = "10.0.0.5:6379", mode = "tcp", host = null }
      shop  = { type = "haproxy", host = toset(["example.com", "shop.example.com"]), cert = "/a", cert_key = "/b" }
      web   = { type = "haproxy", listen = ":80" }
    }
  }

  assert {
    condition = flatten(regexall("gossip-lbsync init haproxy (.*) -restart\n", local.script)) == [
      "-service=api -host=api.example.com",
      "-service=cache -listen=10.0.0.5:6379 -mode=tcp",
      "-service=shop -cert=/a -cert-key=/b -host=example.com -host=shop.example.com",
      "-service=web -listen=:80",
    ]
    error_message = "init gets other options"
  }
}

run "bad_names" {
  command = plan

  variables {
    services  = { a = { port = 80, check = "example.com/health" } }
    balancers = { a = { type = "haproxy", host = ["a", "b c"] } }
  }

  expect_failures = [var.services, var.balancers]
}

run "bad_values" {
  command = plan

  variables {
    services  = { a = { port = 80, worker = "yes" } }
    balancers = { a = { type = "haproxy", host = "a", trusted_proxy = "10.0.0.0/33" } }
  }

  expect_failures = [var.services, var.balancers]
}

run "required_options" {
  command = plan

  variables {
    services  = { a = { worker = true, run = "/a" } }
    balancers = { a = { type = "haproxy", listen = ":80", host = [], cert = "/a" } }
  }

  expect_failures = [var.services, var.balancers]
}

run "excluded_options" {
  command = plan

  variables {
    services  = { a = { worker = true, compose = "/a", port = 80 } }
    balancers = { a = { type = "haproxy", host = "a", mode = "tcp" } }
  }

  expect_failures = [var.services, var.balancers]
}

run "cert_as_text" {
  command = plan

  variables {
    balancers = { a = { type = "haproxy", host = "a", cert = "-----BEGIN" } }
  }

  expect_failures = [var.balancers]
}

run "wrong_addresses" {
  command = plan

  variables {
    services  = { a = { port = 80, check = "http://localhost:80/" } }
    balancers = { a = { type = "haproxy", host = "a", cert = "/a", listen = ":443" } }
  }

  expect_failures = [var.services, var.balancers]
}

run "same_name" {
  command = plan

  variables {
    balancers = { a = { type = "haproxy", host = "A." }, b = { type = "haproxy", host = ["b", "a"], listen = ":80" } }
  }

  expect_failures = [var.balancers]
}

run "shared_tcp_port" {
  command = plan

  variables {
    balancers = { a = { type = "haproxy", host = "a" }, b = { type = "haproxy", mode = "tcp", listen = "0.0.0.0:80" } }
  }

  expect_failures = [var.balancers]
}

run "tcp_without_address" {
  command = plan

  variables {
    balancers = { a = { type = "haproxy", mode = "tcp", listen = ":6379" } }
  }

  expect_failures = [var.balancers]
}

run "two_defaults" {
  command = plan

  variables {
    balancers = { a = { type = "haproxy", listen = ":80" }, b = { type = "haproxy", listen = ":80", host = [] } }
  }

  expect_failures = [var.balancers]
}
