# The ID is the path of a file with the output of "gossip invite", on any host of the cluster.
terraform import gossip_invitation.prod ./prod.invitation
