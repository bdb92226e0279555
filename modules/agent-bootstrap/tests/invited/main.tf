# Like that of gossip_invitation, this invitation is sensitive, and unknown until the apply.
resource "terraform_data" "invitation" {
  input = "gossip1-abc"
}

module "agent" {
  source     = "../.."
  invitation = sensitive(terraform_data.invitation.output)
  settings   = { rpc_auth = sensitive("secret") }
}

output "agent_config" {
  value     = module.agent.agent_config
  sensitive = true
}

output "cloud_init" {
  value     = module.agent.cloud_init
  sensitive = true
}
