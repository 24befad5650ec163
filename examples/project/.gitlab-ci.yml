---
# Needs a runner that starts privileged containers, as those of GitLab.com do.
molecule:
  image: python:3.15-trixie
  timeout: 30m
  before_script:
    # The disks of local hosts cannot be on the container's overlay file system. The folder of builds is a volume.
    - |
      for folder in /var/lib/flotilla /var/cache/flotilla; do
        mkdir -p "$folder" "$CI_PROJECT_DIR.tmp$folder"
        mount --bind "$CI_PROJECT_DIR.tmp$folder" "$folder"
      done
    - apt-get update
    - apt-get install -y --no-install-recommends docker-compose openssh-client
    - python3 -m venv .venv
    - .venv/bin/pip install -r requirements.txt
    - .venv/bin/ansible-galaxy collection install -r requirements.yml -p collections
  script:
    - PATH="$PWD/.venv/bin:$PATH" molecule test
