# Options are maps, not objects: Terraform drops a misspelled attribute of an object without an error.

variable "invitation" {
  description = "Invitation with the name, key and seeds of the cluster. It becomes part of the user data."
  type        = string
  default     = null
  sensitive   = true

  validation {
    condition     = var.invitation == null || can(regex("^\\s*gossip[0-9]+-[A-Za-z0-9\\s]+$", var.invitation))
    error_message = "The value must be the text of an invitation. For a path, use invitation_file."
  }
}

variable "invitation_file" {
  description = "Path of an invitation that `commands` put on the host, in place of `invitation`."
  type        = string
  default     = null

  validation {
    condition     = var.invitation_file == null || can(regex("^/[^[:cntrl:]]+$", var.invitation_file))
    error_message = "The path of the invitation must be absolute."
  }
}

variable "downloads" {
  description = "Packages to download and install: the SHA-256 checksum by the URL of a .deb or .rpm file."
  type        = map(string)
  default     = {}
  nullable    = false

  validation {
    condition     = alltrue([for url in keys(var.downloads) : can(regex("^https?://[^?#[:space:][:cntrl:]]+/\\w[\\w.+~%-]*\\.(deb|rpm)(\\?[[:graph:]]*)?$", url))])
    error_message = "Each key must be an http or https URL of a file that ends in .deb or .rpm."
  }

  validation {
    condition     = alltrue([for sum in values(var.downloads) : can(regex("^[0-9a-fA-F]{64}$", sum))])
    error_message = "Each value must be a SHA-256 checksum of 64 hexadecimal digits, as in SHA256SUMS."
  }

  validation {
    condition     = length(distinct([for url in keys(var.downloads) : endswith(split("?", url)[0], ".deb")])) <= 1
    error_message = "A host installs either .deb or .rpm files. Use the module once for each kind of host."
  }
}

variable "packages" {
  description = "Packages to install from the repositories of the host, such as haproxy or docker.io."
  type        = list(string)
  default     = []
  nullable    = false

  validation {
    # apt removes a package whose name ends in "-".
    condition     = alltrue([for name in var.packages : can(regex("^\\w[\\w.+:~=*-]*[\\w+*]$", name))])
    error_message = "Each item must be the name of one package. For a file, use downloads."
  }
}

variable "files" {
  description = "Files of root by their path: `content`, and `mode` (default \"0644\")."
  type        = map(map(string))
  default     = {}
  nullable    = false

  validation {
    condition     = alltrue([for path in keys(var.files) : can(regex("^/[^[:cntrl:]]*[^/[:cntrl:]]$", path))])
    error_message = "Each key must be the absolute path of a file."
  }

  validation {
    condition     = alltrue([for file in values(var.files) : try(file.content != null && length(setsubtract(keys(file), ["content", "mode"])) == 0, false)])
    error_message = "Each file needs content, and can have a mode."
  }

  validation {
    condition     = alltrue([for file in values(var.files) : can(regex("^0?[0-7]{3}$", try(coalesce(file.mode), "0644")))])
    error_message = "A mode must be octal, such as \"0755\"."
  }
}

variable "commands" {
  description = "Commands that root runs after the installation and before the join, each as a list of arguments."
  type        = list(list(string))
  default     = []
  nullable    = false

  validation {
    condition     = alltrue([for command in var.commands : can(regex("^[^\\x00]+$", command[0])) && can(regex("^[^\\x00]*$", join("", command)))])
    error_message = "Each command needs a program, and no argument may be null or contain a zero byte."
  }
}

variable "join" {
  description = "Options of `gossip join`: `node`, `bind`, `advertise` and `dns`."
  type        = map(string)
  default     = {}
  nullable    = false

  validation {
    condition = alltrue([for name, value in var.join : value == null || can(regex({
      node = "^[^[:cntrl:]]+$", bind = "^[^[:cntrl:]]+$", advertise = "^[^[:cntrl:]]+$", dns = "^(true|false)$"
    }[name], value))])
    error_message = "The options are node, bind, advertise, and dns (true or false)."
  }
}

variable "services" {
  description = "Options of `gossip service init` by the name of the service: `port`, `check`, `compose`, `run`, `unit`, `dir`, `file_mode` and `key_file`."
  type        = map(map(string))
  default     = {}
  nullable    = false

  validation {
    condition     = alltrue([for name in keys(var.services) : can(regex("^\\w[\\w.:-]{0,62}$", name))])
    error_message = "Each key must be the name of a service, such as web."
  }

  validation {
    condition     = alltrue([for service in values(var.services) : try(regex("^[1-9][0-9]*$", service.port) <= 65535, false)])
    error_message = "Each service needs a port from 1 to 65535."
  }

  validation {
    condition = alltrue([for service in values(var.services) : try(alltrue([for name, value in service :
      contains(["port", "unit", "file_mode"], name) || contains(["check", "compose", "run", "dir", "key_file"], name) && (value == null || can(regex("^/[^[:cntrl:]]*$", value)))
    ]), false)])
    error_message = "The other options of a service are unit, file_mode, and these paths that begin with /: check, compose, run, dir and key_file."
  }

  validation {
    condition = alltrue([for s in values(var.services) :
      can(regex("^\\w[\\w:.@-]*$", s.unit)) && (can(coalesce(s.run)) || can(coalesce(s.dir))) if try(s.unit != null, false)
    ])
    error_message = "The option unit is the name of a systemd service, and requires run or dir."
  }

  validation {
    condition = alltrue([for s in values(var.services) :
      !can(coalesce(s.compose)) && (can(coalesce(s.run)) || can(coalesce(s.unit))) if try(s.dir != null, false)
    ])
    error_message = "The option dir requires unit or run, and excludes compose."
  }

  validation {
    condition = alltrue([for s in values(var.services) :
      can(regex("^0?[46][0246][04]$", s.file_mode)) && can(coalesce(s.dir)) if try(s.file_mode != null, false)
    ])
    error_message = "The option file_mode is a mode such as \"0644\", and requires dir."
  }

  validation {
    condition     = alltrue([for service in values(var.services) : !can(join("", [service.compose, service.run]))])
    error_message = "A service can have compose or run, but not both."
  }
}

variable "key_commands" {
  description = "Commands that print the host key, by the name of the service, each as a list of arguments. Root runs them."
  type        = map(list(string))
  default     = {}
  nullable    = false

  validation {
    condition     = alltrue([for command in values(var.key_commands) : can(regex("^[^\\x00]+$", command[0])) && can(regex("^[^\\x00]*$", join("", command)))])
    error_message = "Each command needs a program, and no argument may be null or contain a zero byte."
  }
}

variable "balancers" {
  description = "Options of `gossip-lbsync init` by the name of the service: `type` (haproxy or nginx) and `listen`."
  type        = map(map(string))
  default     = {}
  nullable    = false

  validation {
    condition     = alltrue([for name in keys(var.balancers) : can(regex("^\\w[\\w.:-]{0,62}$", name))])
    error_message = "Each key must be the name of a service, such as web."
  }

  validation {
    condition     = alltrue([for b in values(var.balancers) : try(toset(keys(b)) == toset(["listen", "type"]) && contains(["haproxy", "nginx"], b.type), false)])
    error_message = "Each load balancer has exactly two options: type (haproxy or nginx) and listen."
  }

  validation {
    condition     = alltrue([for b in values(var.balancers) : try(regex("^(?:[0-9]+(?:\\.[0-9]+){3}|\\[[0-9a-fA-F:]+\\])?:([1-9][0-9]*)$", b.listen)[0] <= 65535, false)])
    error_message = "The option listen must be :PORT or IP:PORT, such as \":80\"."
  }

  validation {
    condition     = length(distinct([for name, b in var.balancers : try(b.listen, name)])) == length(var.balancers)
    error_message = "Each service needs its own listen address."
  }
}

variable "balancer_timeout" {
  description = "Seconds for which a load balancer waits for the first working instance of its service."
  type        = number
  default     = 3600
  nullable    = false

  validation {
    condition     = can(regex("^[0-9]{1,9}$", var.balancer_timeout))
    error_message = "The timeout must be a whole number of seconds."
  }
}
