locals {
  # A wave is one value of the tag. The payload of its event is "RELEASE TAG=VALUE".
  payloads = [for value in var.waves : "${var.release} ${var.wave_tag}=${value}"]

  checks_health = var.service != null && var.service != ""

  # The watch is added to the timeout. Durations in a row, such as "5m30s", are their sum.
  timeout = !local.checks_health || var.healthy_for == "0" ? var.wave_timeout : "${var.wave_timeout}${var.healthy_for}"

  # The gate of a wave asks only the members of that wave.
  gates = [for value in var.waves : {
    query         = var.query
    payload       = var.release
    filter_tags   = merge(var.filter_tags, { (var.wave_tag) = value })
    expect        = var.expect_regex == null ? coalesce(var.expect, var.release) : null
    expect_regex  = var.expect_regex
    min_percent   = var.min_percent
    timeout       = local.timeout
    query_timeout = var.query_timeout
    interval      = var.interval

    service        = var.service
    healthy_for    = local.checks_health ? var.healthy_for : null
    check_handlers = var.check_handlers
    ignore_checks  = local.checks_health ? var.ignore_checks : null
    covered_tags   = { (var.wave_tag) = join("|", var.waves) }
  }]
}

# Terraform cannot order the instances of one resource, so each wave is a resource that depends on
# the previous wave. If the gate of a wave fails, the later waves do not start. A gate matters only
# while its event is fired, so a change of the gate alone is no difference in the plan.

resource "gossip_event" "wave_1" {
  count    = length(var.waves) >= 1 ? 1 : 0
  name     = var.event
  payload  = local.payloads[0]
  triggers = var.triggers
  gate     = local.gates[0]

  lifecycle {
    ignore_changes = [gate]
  }
}

resource "gossip_event" "wave_2" {
  count      = length(var.waves) >= 2 ? 1 : 0
  name       = var.event
  payload    = local.payloads[1]
  triggers   = var.triggers
  depends_on = [gossip_event.wave_1]

  gate = merge(local.gates[1], { earlier = [
    gossip_event.wave_1[0].baseline,
  ] })

  lifecycle {
    ignore_changes = [gate]
  }
}

resource "gossip_event" "wave_3" {
  count      = length(var.waves) >= 3 ? 1 : 0
  name       = var.event
  payload    = local.payloads[2]
  triggers   = var.triggers
  depends_on = [gossip_event.wave_2]

  gate = merge(local.gates[2], { earlier = [
    gossip_event.wave_1[0].baseline,
    gossip_event.wave_2[0].baseline,
  ] })

  lifecycle {
    ignore_changes = [gate]
  }
}

resource "gossip_event" "wave_4" {
  count      = length(var.waves) >= 4 ? 1 : 0
  name       = var.event
  payload    = local.payloads[3]
  triggers   = var.triggers
  depends_on = [gossip_event.wave_3]

  gate = merge(local.gates[3], { earlier = [
    gossip_event.wave_1[0].baseline,
    gossip_event.wave_2[0].baseline,
    gossip_event.wave_3[0].baseline,
  ] })

  lifecycle {
    ignore_changes = [gate]
  }
}

resource "gossip_event" "wave_5" {
  count      = length(var.waves) >= 5 ? 1 : 0
  name       = var.event
  payload    = local.payloads[4]
  triggers   = var.triggers
  depends_on = [gossip_event.wave_4]

  gate = merge(local.gates[4], { earlier = [
    gossip_event.wave_1[0].baseline,
    gossip_event.wave_2[0].baseline,
    gossip_event.wave_3[0].baseline,
    gossip_event.wave_4[0].baseline,
  ] })

  lifecycle {
    ignore_changes = [gate]
  }
}

resource "gossip_event" "wave_6" {
  count      = length(var.waves) >= 6 ? 1 : 0
  name       = var.event
  payload    = local.payloads[5]
  triggers   = var.triggers
  depends_on = [gossip_event.wave_5]

  gate = merge(local.gates[5], { earlier = [
    gossip_event.wave_1[0].baseline,
    gossip_event.wave_2[0].baseline,
    gossip_event.wave_3[0].baseline,
    gossip_event.wave_4[0].baseline,
    gossip_event.wave_5[0].baseline,
  ] })

  lifecycle {
    ignore_changes = [gate]
  }
}

resource "gossip_event" "wave_7" {
  count      = length(var.waves) >= 7 ? 1 : 0
  name       = var.event
  payload    = local.payloads[6]
  triggers   = var.triggers
  depends_on = [gossip_event.wave_6]

  gate = merge(local.gates[6], { earlier = [
    gossip_event.wave_1[0].baseline,
    gossip_event.wave_2[0].baseline,
    gossip_event.wave_3[0].baseline,
    gossip_event.wave_4[0].baseline,
    gossip_event.wave_5[0].baseline,
    gossip_event.wave_6[0].baseline,
  ] })

  lifecycle {
    ignore_changes = [gate]
  }
}

resource "gossip_event" "wave_8" {
  count      = length(var.waves) >= 8 ? 1 : 0
  name       = var.event
  payload    = local.payloads[7]
  triggers   = var.triggers
  depends_on = [gossip_event.wave_7]

  gate = merge(local.gates[7], { earlier = [
    gossip_event.wave_1[0].baseline,
    gossip_event.wave_2[0].baseline,
    gossip_event.wave_3[0].baseline,
    gossip_event.wave_4[0].baseline,
    gossip_event.wave_5[0].baseline,
    gossip_event.wave_6[0].baseline,
    gossip_event.wave_7[0].baseline,
  ] })

  lifecycle {
    ignore_changes = [gate]
  }
}
