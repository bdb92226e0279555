# The ID is the node and the ID of the instance.
terraform import gossip_external_service.db rds-1/db
