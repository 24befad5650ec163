---
name: Test
on: [push, pull_request]
permissions:
  contents: read

jobs:
  molecule:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    # Local hosts need root on Debian, and their disks cannot be on the container's overlay file system.
    container:
      image: python:3.15-trixie
      options: --privileged
      volumes: [/var/lib/flotilla, /var/cache/flotilla]
    steps:
      - uses: actions/checkout@v5
      - name: Install Ansible, Molecule and the collection
        run: |
          apt-get update
          apt-get install -y --no-install-recommends docker-compose openssh-client
          python3 -m venv .venv
          .venv/bin/pip install -r requirements.txt
          .venv/bin/ansible-galaxy collection install -r requirements.yml -p collections
      - name: Test on a throw-away cluster
        run: PATH="$PWD/.venv/bin:$PATH" molecule test
