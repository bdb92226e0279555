# Not declared as sensitive: cloud_init would then be sensitive also without an invitation.
variable "invitation" {
  description = "Invitation with the name, key and seeds of the cluster. It becomes part of the user data, which is then sensitive."
  type        = string
  default     = null

  validation {
    condition     = var.invitation == null || can(regex("^\\s*gossip[0-9]+-", var.invitation))
    error_message = "The value must be the text of an invitation. For a path, use invitation_file."
  }
}

variable "invitation_file" {
  description = "Path of the invitation on the machine. Without `invitation`, create this file by other means, for the user of the agent."
  type        = string
  default     = null

  validation {
    condition     = var.invitation_file == null || can(regex("^/", var.invitation_file))
    error_message = "The path of the invitation must be absolute."
  }
}

variable "start_join" {
  description = "Gossip addresses to join at startup: host:port or host. A host name can resolve to several agents."
  type        = list(string)
  default     = []
}

variable "retry_join" {
  description = "Gossip addresses to join. The agent retries until it reaches one of them. They replace the seeds of an invitation."
  type        = list(string)
  default     = []
}

variable "tags" {
  description = "Tags of the agent, such as { role = \"web\" } or { \"svc:web\" = \"8080\" }."
  type        = map(string)
  default     = {}
}

variable "event_handlers" {
  description = "Event handlers as in the agent's configuration, such as \"user:deploy=/usr/local/bin/deploy\"."
  type        = list(string)
  default     = []
}

variable "bind" {
  description = "Gossip address: HOST or HOST:PORT. Defaults to the default of the agent."
  type        = string
  default     = null
}

variable "dns_addr" {
  description = "DNS address: HOST:PORT. By default, the agent answers on 127.0.0.1:8600."
  type        = string
  default     = null
}

variable "encrypted" {
  description = "Whether to encrypt gossip with the keyring file STATE_DIR/keyring. Create this file by other means, since user data is not secret. Required without an invitation."
  type        = bool
  default     = null
}

variable "restrict_users" {
  description = "Whether only root and the group of `user` may read values and make changes without a token. Required unless `settings` has default_level or rpc_auth."
  type        = bool
  default     = null
}

variable "settings" {
  description = "Other settings of the agent. They override the variables above."
  type        = any
  default     = {}
}

variable "binary" {
  description = "Path of the gossip binary."
  type        = string
  default     = "/usr/local/bin/gossip"

  validation {
    condition     = can(regex("^/\\S+$", var.binary))
    error_message = "The path of the binary must be absolute and must not contain spaces."
  }
}

variable "install_commands" {
  description = "Commands that install the gossip binary, each as a list of arguments. Not needed if the image contains it."
  type        = list(list(string))
  default     = []
}

variable "user" {
  description = "System user for the agent. cloud-init creates it."
  type        = string
  default     = "gossip"

  validation {
    condition     = can(regex("^[a-z_][a-z0-9_-]*$", var.user))
    error_message = "The user must be a valid Unix user name."
  }
}

variable "config_dir" {
  description = "Directory of the agent configuration."
  type        = string
  default     = "/etc/gossip"
}

variable "state_dir" {
  description = "Directory of the snapshot and the keyring, below /var/lib."
  type        = string
  default     = "/var/lib/gossip"

  validation {
    condition     = can(regex("^/var/lib/[A-Za-z0-9_./-]+$", var.state_dir))
    error_message = "The directory must be below /var/lib, where systemd creates it."
  }
}

variable "restart_sec" {
  description = "Pause before systemd restarts the agent (RestartSec), such as \"500ms\" or \"1\"."
  type        = string
  default     = "500ms"

  validation {
    condition     = can(regex("^[0-9]+(ms|s|min)?$", var.restart_sec))
    error_message = "The pause must be a whole number of seconds, or a whole number with the unit ms, s or min."
  }
}

variable "keep_handlers" {
  description = "Whether running handlers continue when the agent stops (KillMode=process). Otherwise systemd ends them."
  type        = bool
  default     = false
}

variable "start_limit" {
  description = "Whether systemd gives up after five failed starts. A change alters the user data, which can replace machines."
  type        = bool
  default     = false
}
