# The agents of us that gateways of other sites connect to.
datacenter   = "us"
keyring_file = "us.keyring"

rpc_tls_addr = "127.0.0.1:7374"
tls_cert     = "us.pem"
tls_key      = "us-key.pem"
tokens_file  = "us.tokens"
