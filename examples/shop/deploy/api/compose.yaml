services:
  web:
    image: registry.example.com/shop:${RELEASE}
    env_file: secrets.env
    environment: {ALLOWED_HOSTS: api.example.com, ROOT_URLCONF: app.api}
    ports: ["8001:8000"]
    restart: unless-stopped
    logging: {driver: local}
