locals {
  # Only the invitation is secret, not whether there is one.
  has_invitation  = nonsensitive(sensitive(var.invitation != null))
  invitation_file = local.has_invitation ? coalesce(var.invitation_file, "${var.config_dir}/invitation") : var.invitation_file
  secret_files    = local.has_invitation ? [local.invitation_file] : []

  # Omit settings without a value, so that the agent uses its defaults.
  settings = { for key, value in merge({
    invitation_file    = local.invitation_file
    start_join         = var.start_join
    retry_join         = var.retry_join
    tags               = var.tags
    event_handlers     = var.event_handlers
    bind               = var.bind
    dns_addr           = var.dns_addr
    snapshot_path      = "${var.state_dir}/snapshot"
    keyring_file       = var.encrypted == true ? "${var.state_dir}/keyring" : null
    leave_on_terminate = true
    admin_group        = var.restrict_users == true ? var.user : null
    default_level      = var.restrict_users == true ? "discover" : null
    cluster_tokens     = var.restrict_users == true ? true : null
  }, var.settings) : key => value if value != null && try(length(value) > 0, true) }

  # Unlike local.settings, this is known in the plan if a seed is not.
  given = [for key, value in merge(var.settings) : key if value != null]

  has_key = local.has_invitation || var.invitation_file != null || length(setintersection(local.given, ["invitation_file", "encrypt_key", "keyring_file"])) > 0

  # admin_group does not count: with only that setting, other users still read all values.
  has_user_level = length(setintersection(local.given, ["default_level", "rpc_auth"])) > 0

  config = jsonencode(local.settings)

  unit = templatefile("${path.module}/gossip.service.tftpl", {
    binary        = var.binary
    config_dir    = var.config_dir
    state_dir     = var.state_dir
    user          = var.user
    restart_sec   = var.restart_sec
    keep_handlers = var.keep_handlers
    start_limit   = var.start_limit
  })

  cloud_init = "#cloud-config\n${yamlencode({
    users = ["default", { name = var.user, system = true, shell = "/usr/sbin/nologin", no_create_home = true }]
    write_files = concat([
      { path = "${var.config_dir}/agent.json", content = local.config, permissions = "0644" },
      { path = "/etc/systemd/system/gossip.service", content = local.unit, permissions = "0644" },
    ], [for path in local.secret_files : { path = path, content = sensitive(var.invitation), permissions = "0600" }])
    # cloud-init writes files before it creates users, so the owner is set afterwards.
    runcmd = concat(var.install_commands, [for path in local.secret_files : ["chown", var.user, path]], [
      ["systemctl", "daemon-reload"],
      ["systemctl", "enable", "--now", "gossip.service"],
    ])
  })}"
}
