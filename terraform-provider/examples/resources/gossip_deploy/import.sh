terraform import gossip_deploy.web web
