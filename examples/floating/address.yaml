---
# A hoster's floating address, which is assigned to whichever machine holds it.
# The API is a stand-in, which tests/healing/test_floating.py serves: put your hoster's request in its place.
#   HOSTER_TOKEN=... flotilla up -f examples/floating/address.yaml
name: site
services:
  web:
    image: nginx:1.28-alpine
    expose: [80]
    deploy: {replicas: 2}

x-flotilla:
  web:
    listen: [{port: 80}]
    floating:
      address: 203.0.113.10
      # the token is given on standard input, as everybody on the machine can read a command line
      command: |
        echo "Authorization: Bearer $$TOKEN" | curl --fail --silent --show-error --max-time 30 --header @- --request PUT \
          --json "{\"server\": \"$$MACHINE_NAME\"}" "$$API/floating-addresses/$$FLOATING_ADDRESS"
      environment:
        API: https://api.hoster.example/v1
        TOKEN: ${HOSTER_TOKEN:?}
