action "gossip_event" "deploy" {
  config {
    name         = "deploy"
    payload      = "v42"
    coalesce     = true # never run an older release after a newer one
    wait_timeout = "1m"
  }
}

resource "terraform_data" "release" {
  input = "v42"

  lifecycle {
    action_trigger {
      # If the deploy fails, Terraform does not save the release, and the next apply deploys again.
      # With after_create and after_update, a failed deploy would not be repeated.
      events  = [before_create, before_update]
      actions = [action.gossip_event.deploy]
    }
  }
}
