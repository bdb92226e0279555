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
}
