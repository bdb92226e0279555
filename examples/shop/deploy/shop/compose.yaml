x-app: &app
  image: registry.example.com/shop:${RELEASE}
  env_file: secrets.env
  logging: {driver: local}  # it limits the size of logs

services:
  # It runs on each host, before the other two. Django skips the migrations that are applied.
  migrate:
    <<: *app
    command: python3 -m django migrate
  web:
    <<: *app
    environment: {ALLOWED_HOSTS: shop.example.com}
    ports: ["8000:8000"]
    restart: unless-stopped
    depends_on: {migrate: {condition: service_completed_successfully}}
  worker:
    <<: *app
    command: python3 -m app.worker
    restart: unless-stopped
    depends_on: {migrate: {condition: service_completed_successfully}}
