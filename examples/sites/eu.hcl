# All agents of eu.
datacenter   = "eu"
keyring_file = "eu.keyring"
