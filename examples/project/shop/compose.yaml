---
# A web server whose pages below /admin need a password. Every machine has this image, so the example needs no registry.
services:
  web:
    image: flotilla/busybox:1
    init: true
    ports: ["${SHOP_PORT:-8080}:80"]
    environment:
      PASSWORD: ${SHOP_PASSWORD}
    command:
      - sh
      - -ec
      - |
        echo Welcome to the shop >/www/index.html
        echo "/admin:admin:$$PASSWORD" >/httpd.conf
        exec httpd -f -h /www -c /httpd.conf
