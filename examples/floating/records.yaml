---
# An A record that is rewritten to a machine whose proxy works. Clients follow after its time to live.
# The API is a stand-in, which tests/healing/test_floating.py serves: put your hoster's request in its place.
#   HOSTER_TOKEN=... flotilla up -f examples/floating/records.yaml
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
      # the token is given on standard input, as everybody on the machine can read a command line
      command: |
        echo "Authorization: Bearer $$TOKEN" | curl --fail --silent --show-error --max-time 30 --header @- --request PUT \
          --json "{\"address\": \"$$MACHINE_ADDRESS\", \"ttl\": 60}" "$$API/zones/shop.example/records/www/A"
      environment:
        API: https://api.hoster.example/v1
        TOKEN: ${HOSTER_TOKEN:?}
