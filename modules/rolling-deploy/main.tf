locals {
  # A wave is one value of the tag. The payload of its event is "RELEASE TAG=VALUE".
  payloads = [for value in var.waves : "${var.release} ${var.wave_tag}=${value}"]

  # The gate of a wave asks only the members of that wave.
  gates = [for i, value in var.waves : {
    query         = var.query
    payload       = var.release
    filter_tags   = merge(var.filter_tags, { (var.wave_tag) = value })
    expect        = var.expect_regex == null ? coalesce(var.expect, var.release) : null
    expect_regex  = var.expect_regex
    min_percent   = var.min_percent
    timeout       = var.wave_timeout
    query_timeout = var.query_timeout
    interval      = var.interval

    service        = var.service
    healthy_for    = var.service == null ? null : var.healthy_for
    check_handlers = var.check_handlers
    covered_tags   = i == 0 ? { (var.wave_tag) = join("|", var.waves) } : null
  }]
}

# Terraform cannot order the instances of one resource, so each wave is a resource that depends on
# the previous wave. If the gate of a wave fails, the later waves do not start.

resource "gossip_event" "wave_1" {
  count    = length(var.waves) >= 1 ? 1 : 0
  name     = var.event
  payload  = local.payloads[0]
  triggers = var.triggers
  gate     = local.gates[0]
}

resource "gossip_event" "wave_2" {
  count      = length(var.waves) >= 2 ? 1 : 0
  name       = var.event
  payload    = local.payloads[1]
  triggers   = var.triggers
  gate       = local.gates[1]
  depends_on = [gossip_event.wave_1]
}

resource "gossip_event" "wave_3" {
  count      = length(var.waves) >= 3 ? 1 : 0
  name       = var.event
  payload    = local.payloads[2]
  triggers   = var.triggers
  gate       = local.gates[2]
  depends_on = [gossip_event.wave_2]
}

resource "gossip_event" "wave_4" {
  count      = length(var.waves) >= 4 ? 1 : 0
  name       = var.event
  payload    = local.payloads[3]
  triggers   = var.triggers
  gate       = local.gates[3]
  depends_on = [gossip_event.wave_3]
}

resource "gossip_event" "wave_5" {
  count      = length(var.waves) >= 5 ? 1 : 0
  name       = var.event
  payload    = local.payloads[4]
  triggers   = var.triggers
  gate       = local.gates[4]
  depends_on = [gossip_event.wave_4]
}

resource "gossip_event" "wave_6" {
  count      = length(var.waves) >= 6 ? 1 : 0
  name       = var.event
  payload    = local.payloads[5]
  triggers   = var.triggers
  gate       = local.gates[5]
  depends_on = [gossip_event.wave_5]
}

resource "gossip_event" "wave_7" {
  count      = length(var.waves) >= 7 ? 1 : 0
  name       = var.event
  payload    = local.payloads[6]
  triggers   = var.triggers
  gate       = local.gates[6]
  depends_on = [gossip_event.wave_6]
}

resource "gossip_event" "wave_8" {
  count      = length(var.waves) >= 8 ? 1 : 0
  name       = var.event
  payload    = local.payloads[7]
  triggers   = var.triggers
  gate       = local.gates[7]
  depends_on = [gossip_event.wave_7]
}
