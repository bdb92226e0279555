module "invited" {
  source     = "./module"
  invitation = "gossip1-sample"
}

module "invited_by_file" {
  source          = "./module"
  invitation_file = "/run/secrets/invitation"
}

output "invited" {
  value     = module.invited
  sensitive = true
}
output "invited_by_file" { value = module.invited_by_file }
