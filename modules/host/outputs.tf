output "cloud_init" {
  description = "User data for cloud-init. It installs the packages, joins the cluster, and sets up services and load balancers."
  value       = local.cloud_init
  sensitive   = true

  precondition {
    condition     = (var.invitation == null) != (var.invitation_file == null)
    error_message = "Set either invitation or invitation_file."
  }

  precondition {
    condition = alltrue([for options in values(var.services) :
      can(regex("^0[1357]", format("%04s", try(coalesce(var.files[options.run].mode), "0644")))) if try(contains(keys(var.files), options.run), false)
    ])
    error_message = "The program of a service is in files, but is not executable. Give it mode = \"0755\"."
  }

  precondition {
    condition     = length(regexall("gossip-(deploy|host)-key-[0-9]+:", jsonencode([var.files, var.commands, var.services, var.key_commands]))) == 0
    error_message = "The user data would contain the key of a service, and each process of the host can read it. Fetch the host key with key_commands."
  }

  precondition {
    condition     = alltrue([for name in keys(var.key_commands) : can(var.services[name]) && !can(coalesce(var.services[name].key_file))])
    error_message = "Each name in key_commands must be that of a service without key_file."
  }

  precondition {
    condition = alltrue([for name, s in var.services : can(coalesce(s.key_file)) || can(var.key_commands[name]) ?
      can(coalesce(s.compose)) || can(coalesce(s.dir)) : !can(coalesce(s.dir))
    ])
    error_message = "A host key requires compose or dir, and dir requires a host key from key_file or key_commands."
  }
}
