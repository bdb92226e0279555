# With only one service, the installer would connect to its port on the addresses of the machine.
services:
  web:
    image: shop:${RELEASE}
    restart: unless-stopped
  worker:
    image: shop:${RELEASE}
