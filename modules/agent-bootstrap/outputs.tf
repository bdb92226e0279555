output "cloud_init" {
  description = "User data for cloud-init. It creates the user, the configuration and the systemd unit, and starts the agent."
  value       = local.cloud_init

  precondition {
    condition     = local.has_key || var.encrypted != null
    error_message = "The agent would have no key, so anyone who reaches its gossip port could join the cluster and fire events. Set invitation, or encrypted = true. To run without a key, set encrypted = false, which keeps the user data of existing machines."
  }

  precondition {
    condition     = local.has_user_level || var.restrict_users != null
    error_message = "Each user of the machine could read all entries and publish any service. Set restrict_users = true, which gives other users the level discover, and changes the user data. To leave them unrestricted, set restrict_users = false, which keeps the user data of existing machines."
  }
}

output "systemd_unit" {
  description = "systemd unit, for machines without cloud-init."
  value       = local.unit
}

output "agent_config" {
  description = "Agent configuration as JSON."
  value       = local.config
}
