# With only one service, the installer would connect to its port on the addresses of the machine.
# A service without that port would prolong each deploy by 30 s.
services:
  web:
    image: shop:${RELEASE}
    ports: ["127.0.0.2:19004:80"]
    restart: unless-stopped
  worker:
    image: shop:${RELEASE}
    ports: ["127.0.0.3:19004:80"]
