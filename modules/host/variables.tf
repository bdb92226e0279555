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
  description = "Options of `gossip service init` by the name of the service: `port` or `worker`, `check`, `smoke` (one path), `compose`, `run`, `unit`, `dir`, `file_mode` and `key_file`."
  type        = map(map(string))
  default     = {}
  nullable    = false

  validation {
    condition     = alltrue([for name in keys(var.services) : can(regex("^\\w[\\w.:-]{0,62}$", name))])
    error_message = "Each key must be the name of a service, such as web."
  }

  validation {
    condition     = alltrue([for s in values(var.services) : try(regex("^[1-9][0-9]*$", s.port) <= 65535, false) if try(s.worker != "true", true)])
    error_message = "Each service needs a port from 1 to 65535, or worker = true."
  }

  validation {
    condition = alltrue([for s in values(var.services) : s.worker == "false" || (
      s.worker == "true" && try(s.port == null, true) && try(s.check == null, true) && (can(coalesce(s.compose)) || can(coalesce(s.unit)))
    ) if try(s.worker != null, false)])
    error_message = "The option worker is true or false. A worker requires compose or unit, and excludes port and check."
  }

  validation {
    condition = alltrue([for s in values(var.services) :
      can(regex("^(https?://\\w[\\w.-]*(:[0-9]+)?)?/[^[:cntrl:]]*$", s.check)) && !can(regex("^https?://(localhost|[0-9.]+)[:/]", s.check)) if try(s.check != null, false)
    ])
    error_message = "The option check is a path such as /health, or a public URL such as https://shop.example.com/health."
  }

  validation {
    condition = alltrue([for s in values(var.services) :
      can(regex("^/[[:graph:]]{0,511}$", s.smoke)) && try(s.port != null, false) if try(s.smoke != null, false)
    ])
    error_message = "The option smoke is one path such as /products, and requires port."
  }

  validation {
    condition = alltrue([for service in values(var.services) : try(alltrue([for name, value in service :
      contains(["port", "worker", "check", "smoke", "unit", "file_mode"], name) || contains(["compose", "run", "dir", "key_file"], name) && (value == null || can(regex("^/[^[:cntrl:]]*$", value)))
    ]), false)])
    error_message = "The other options of a service are worker, check, smoke, unit, file_mode, and these paths that begin with /: compose, run, dir and key_file."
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
  description = "Options of `gossip-lbsync init` by the name of the service: `type` (haproxy or nginx), `listen`, `host`, `cert`, `cert_key`, `trusted_proxy` and `mode`."
  type        = any # a map cannot have both texts and lists
  default     = {}
  nullable    = false

  validation {
    condition     = try(alltrue([for name in keys(var.balancers) : can(regex("^\\w[\\w.:-]{0,62}$", name))]), false)
    error_message = "Each key must be the name of a service, such as web."
  }

  validation {
    condition = alltrue([for b in var.balancers :
      try(contains(["haproxy", "nginx"], b.type) && length(setsubtract(keys(b), ["type", "listen", "host", "cert", "cert_key", "trusted_proxy", "mode"])) == 0, false)
    ])
    error_message = "Each load balancer needs a type (haproxy or nginx). Its other options are listen, host, cert, cert_key, trusted_proxy and mode."
  }

  validation {
    condition = alltrue([for b in var.balancers : try(b.listen == null, true) ? can(coalesce(flatten([b.host])...)) :
      try(regex("^(?:[0-9]+(?:\\.[0-9]+){3}|\\[[0-9a-fA-F:]+\\])?:([1-9][0-9]*)$", b.listen)[0] <= 65535, false)
    ])
    error_message = "The option listen must be :PORT or IP:PORT, such as \":80\". Only a service with host can omit it."
  }

  validation {
    condition = alltrue(flatten([for b in var.balancers :
      [for host in flatten([b.host]) : can(regex("^[a-zA-Z0-9][\\w-]{0,62}(\\.[\\w-]{1,63})*\\.?$", host))] if try(b.host != null, false)
    ]))
    error_message = "The option host is a name such as shop.example.com, or a list of names. They have no scheme, port or wildcard."
  }

  validation {
    condition = alltrue(flatten([for b in var.balancers :
      [for proxy in flatten([b.trusted_proxy]) : can(cidrhost(proxy, 0)) || can(cidrhost("${proxy}/32", 0))] if try(b.trusted_proxy != null, false)
    ]))
    error_message = "The option trusted_proxy is an address or a network such as 10.0.0.0/24, or a list of them."
  }

  validation {
    condition = alltrue(flatten([for b in var.balancers : [for option, required in { cert = "host", cert_key = "cert" } :
      can(regex("^/[^ \"'\\\\$[:cntrl:]]+$", b[option])) && can(coalesce(flatten([b[required]])...)) if try(b[option] != null, false)
    ]]))
    error_message = "The option cert requires host, and cert_key requires cert. Both are absolute paths without a space, quote, backslash or $."
  }

  validation {
    condition     = !anytrue([for b in var.balancers : try(b.cert != null && endswith(b.listen, ":443"), false)])
    error_message = "The option listen is for plain HTTP, and cert adds port 443. Omit listen."
  }

  validation {
    condition = alltrue([for b in var.balancers : b.mode == "http" || (
      try(b.mode == "tcp" && b.type == "haproxy", false) && !can(coalesce(flatten([b.host])...)) && !can(coalesce(flatten([b.trusted_proxy])...))
    ) if try(b.mode != null, false)])
    error_message = "The option mode is http or tcp. TCP requires haproxy, and excludes host, cert and trusted_proxy."
  }

  validation {
    condition     = !anytrue([for b in var.balancers : try(b.mode == "tcp" && startswith(b.listen, ":"), false)])
    error_message = "With TCP, listen needs an address, such as \"10.0.0.5:6379\". Use \"0.0.0.0:6379\" to open the service to each network of the host."
  }

  validation {
    condition = alltrue(flatten([for first, a in var.balancers : [for second, b in var.balancers : [
      try(a.type == b.type, false),
      try(a.mode != "tcp", true),
      length(setintersection([for each in [a, b] : try(coalescelist([for host in flatten([each.host]) : lower(trimsuffix(host, "."))]), ["*"])]...)) == 0,
    ] if first != second && trimprefix(try(coalesce(a.listen), ":80"), "0.0.0.0") == trimprefix(try(coalesce(b.listen), ":80"), "0.0.0.0")]]))
    error_message = "Services that share a listen address need HTTP, the same type, and different names in host. Only one can omit host."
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
