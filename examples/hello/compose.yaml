---
# Two web servers that greet with what a third container tells them. Local hosts have the image.
#   flotilla up -f examples/hello/compose.yaml
#   GREETING=Ahoy flotilla up -f examples/hello/compose.yaml
services:
  web:
    image: flotilla/busybox:1
    command:
      - sh
      - -c
      - mkdir -p /tmp/www && until wget -qO /tmp/www/index.html http://greeter:8000/; do sleep 0.2; done;
        echo "$$GREETING from $$(hostname)" >>/tmp/www/index.html; exec httpd -f -v -p 8000 -h /tmp/www
    environment:
      GREETING: ${GREETING:-Hello}
    ports: ["8000:8000"]
    init: true
    deploy:
      replicas: 2
  greeter:
    image: flotilla/busybox:1
    command: [sh, -c, "mkdir -p /tmp/www && echo Welcome aboard >/tmp/www/index.html && exec httpd -f -p 8000 -h /tmp/www"]
    init: true
