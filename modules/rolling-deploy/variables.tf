variable "release" {
  description = "Release to deploy, such as a version, without spaces. A change starts a deployment."
  type        = string

  validation {
    condition     = can(regex("^\\S+$", var.release))
    error_message = "The release must not be empty or contain spaces, because the payload of the event is \"RELEASE TAG=VALUE\"."
  }
}

variable "waves" {
  description = "Values of the tag wave_tag, in deployment order. At most 8."
  type        = list(string)

  validation {
    condition     = length(var.waves) >= 1 && length(var.waves) <= 8
    error_message = "Set 1 to 8 waves."
  }

  validation {
    condition     = length(distinct(var.waves)) == length(var.waves)
    error_message = "The waves must be different."
  }

  validation {
    condition     = alltrue([for wave in var.waves : can(regex("^[A-Za-z0-9_-]+$", wave))])
    error_message = "A wave may contain only letters, digits, hyphens and underscores."
  }
}

variable "wave_tag" {
  description = "Tag that assigns a member to a wave."
  type        = string
  default     = "wave"
}

variable "filter_tags" {
  description = "Other tags of the members to check. They do not limit which members get the event. Each value is a regular expression that must match the whole tag value, such as { role = \"web\" }."
  type        = map(string)
  default     = {}
}

variable "event" {
  description = "Name of the event that starts the deployment on a member."
  type        = string
  default     = "deploy"
}

variable "query" {
  description = "Name of the query that returns the running release."
  type        = string
  default     = "release"
}

variable "expect" {
  description = "Response of a member that runs the release. Defaults to the release."
  type        = string
  default     = null
}

variable "expect_regex" {
  description = "Regular expression that must match the whole response. Use it instead of expect."
  type        = string
  default     = null
}

variable "service" {
  description = "Service that must be healthy on the members of a wave before the next wave starts. Required if these members have health checks; \"\" checks no health."
  type        = string
  default     = null
}

variable "healthy_for" {
  description = "How long to watch the service after each wave, on this wave and all earlier ones. It is added to wave_timeout."
  type        = string
  default     = "30s"
}

variable "ignore_checks" {
  description = "IDs or names of checks that may be or become bad, such as a check of the role."
  type        = set(string)
  default     = null
}

variable "check_handlers" {
  description = "Whether to wait for the handlers of a wave, and fail with their errors. Set false if the handler restarts the agent."
  type        = bool
  default     = true
}

variable "min_percent" {
  description = "Minimum percentage of the members of a wave that must respond as expected."
  type        = number
  default     = 100
}

variable "wave_timeout" {
  description = "Timeout for each wave, such as \"5m\"."
  type        = string
  default     = "5m"
}

variable "query_timeout" {
  description = "How long to wait for responses to a query, such as \"5s\"."
  type        = string
  default     = "5s"
}

variable "interval" {
  description = "Pause between two queries, such as \"2s\"."
  type        = string
  default     = "2s"
}

variable "triggers" {
  description = "Any values. If one changes, all waves are deployed again."
  type        = map(string)
  default     = {}
}
