action "gossip_event" "purge" {
  config {
    name    = "purge"
    payload = "all"
  }
}

resource "terraform_data" "content" {
  input = "v42"

  lifecycle {
    action_trigger {
      # If a handler fails, Terraform does not save the change, and the next apply fires again.
      # With after_create and after_update, a failed event would not be repeated.
      events  = [before_create, before_update]
      actions = [action.gossip_event.purge]
    }
  }
}
