variable "release" { default = "v1" }
variable "dir" { default = "deploy" }
variable "key" { default = "shop.deploy-key" }

# With a password, the apply writes a file of the release.
variable "password" { default = "" }

resource "terraform_data" "files" {
  count            = var.password == "" ? 0 : 1
  input            = var.dir
  triggers_replace = sha256(var.password)

  provisioner "local-exec" {
    command     = "mkdir -p deploy && printf $PASSWORD >deploy/password"
    environment = { PASSWORD = sensitive(join("-", ["secret", var.password])) }
  }
}

resource "gossip_deploy" "shop" {
  service   = "shop"
  release   = var.release
  files_dir = var.dir == "" ? null : var.password == "" ? var.dir : terraform_data.files[0].output
  key_file  = var.key == "" ? null : var.key
  watch     = "0s"
  drain     = "0s"
}
