# The gateways of eu, in addition to eu.hcl. In production, use two or three, and as many addresses.
site "us" {
  addresses  = ["tls://127.0.0.1:7374"]
  ca_file    = "us.pem"
  token_file = "us.token"
}
