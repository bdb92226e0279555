# Three agents, two web servers and HAProxy. Each program shares the network of its agent, as on a host.
x-agent: &agent
  build:
    context: ../..
    dockerfile: examples/containers/Containerfile
  command: ["agent", "-config-dir=/etc/gossip"]
  environment:
    GOSSIP_INVITATION: ${GOSSIP_INVITATION:?create it as in README.md}
  read_only: true
  cap_drop: [ALL]

x-server: &server
  image: busybox
  command: ["sh", "-c", "echo $$NAME >/tmp/index.html && exec busybox httpd -f -p 8080 -h /tmp"]
  stop_signal: SIGKILL # as PID 1, this server ignores SIGTERM

services:
  web-1:
    <<: *agent
    hostname: web-1
    volumes: &web-config
      - ./agent.hcl:/etc/gossip/agent.hcl:ro
      - ./web.hcl:/etc/gossip/web.hcl:ro
  server-1:
    <<: *server
    network_mode: service:web-1
    environment: {NAME: web-1}

  web-2:
    <<: *agent
    hostname: web-2
    volumes: *web-config
  server-2:
    <<: *server
    network_mode: service:web-2
    environment: {NAME: web-2}

  edge:
    <<: *agent
    hostname: edge
    volumes:
      - ./agent.hcl:/etc/gossip/agent.hcl:ro
    ports: ["127.0.0.1:8080:8080"] # HAProxy
  haproxy:
    image: haproxy:lts
    network_mode: service:edge
    volumes:
      - ./haproxy.cfg:/usr/local/etc/haproxy/haproxy.cfg:ro
