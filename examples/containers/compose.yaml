# Three agents, two web servers and HAProxy. Each container has its own fixed address, so it keeps
# working when another one restarts.
x-agent: &agent
  image: gossip:0.12.0
  command: ["agent", "-config-dir=/etc/gossip"]
  environment:
    GOSSIP_INVITATION: ${GOSSIP_INVITATION:?create it as in README.md}
  read_only: true
  cap_drop: [ALL]
  restart: unless-stopped

x-server: &server
  image: busybox
  command: ["sh", "-c", "echo $$NAME >/tmp/index.html && exec busybox httpd -f -p 8080 -h /tmp"]
  stop_signal: SIGKILL # as PID 1, this server ignores SIGTERM
  restart: unless-stopped

services:
  web-1:
    <<: *agent
    hostname: web-1
    networks: {cluster: {ipv4_address: 10.79.46.11}}
    volumes:
      - ./agent.hcl:/etc/gossip/agent.hcl:ro
      - ./web-1.hcl:/etc/gossip/web.hcl:ro
  server-1:
    <<: *server
    networks: {cluster: {ipv4_address: 10.79.46.21}}
    environment: {NAME: web-1}

  web-2:
    <<: *agent
    hostname: web-2
    networks: {cluster: {ipv4_address: 10.79.46.12}}
    volumes:
      - ./agent.hcl:/etc/gossip/agent.hcl:ro
      - ./web-2.hcl:/etc/gossip/web.hcl:ro
  server-2:
    <<: *server
    networks: {cluster: {ipv4_address: 10.79.46.22}}
    environment: {NAME: web-2}

  edge:
    <<: *agent
    hostname: edge
    command: ["agent", "-config-dir=/etc/gossip", "-dns-addr=10.79.46.13:8600"] # for HAProxy
    networks: {cluster: {ipv4_address: 10.79.46.13}}
    volumes:
      - ./agent.hcl:/etc/gossip/agent.hcl:ro
  haproxy:
    image: haproxy:lts
    networks: {cluster: {ipv4_address: 10.79.46.23}}
    ports: ["127.0.0.1:8080:8080"]
    volumes:
      - ./haproxy.cfg:/usr/local/etc/haproxy/haproxy.cfg:ro
    restart: unless-stopped

networks:
  cluster:
    ipam: {config: [{subnet: 10.79.46.0/24}]}
