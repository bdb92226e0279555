variable "peers" {
  description = "Gossip addresses of the peers: host:port, or host for the default port. The agent skips its own address, so all agents can use the same list."
  type        = set(string)

  validation {
    condition     = length(var.peers) > 0
    error_message = "Set at least one peer, such as \"10.0.0.2:7946\"."
  }
}

variable "min_members" {
  description = "Minimum number of alive members that the agent must see, including itself."
  type        = number
  default     = 2

  validation {
    condition     = var.min_members >= 2 && floor(var.min_members) == var.min_members
    error_message = "min_members must be a whole number of at least 2."
  }
}

variable "min_contacted" {
  description = "Minimum number of peers that must be reached, for seeds of which some may be down. Without it, each new peer must answer."
  type        = number
  default     = null
}

variable "stable_for" {
  description = "How long the members must stay unchanged, such as \"5s\"."
  type        = string
  default     = "0s"
}

variable "timeout" {
  description = "Timeout for joining and waiting, such as \"2m\"."
  type        = string
  default     = "2m"
}

variable "replay_events" {
  description = "Whether the agent handles user events that were fired before it joined, as far as its peers still have them."
  type        = bool
  default     = false
}

variable "triggers" {
  description = "Any values. If one changes, the agent joins again."
  type        = map(string)
  default     = {}
}
