#!/bin/sh
# Gives a test host the user "core", who may use sudo and logs in with root's key. Hosts like Flatcar have that user already.
set -eu
if ! command -v sudo >/dev/null; then
    export DEBIAN_FRONTEND=noninteractive
    apt-get -qq -y install sudo || { apt-get -qq update && apt-get -qq -y install sudo; }
fi
if ! id core 2>/dev/null; then
    useradd --create-home --shell /bin/bash core
    install -d -m 0700 -o core -g core /home/core/.ssh
    install -m 0600 -o core -g core /root/.ssh/authorized_keys /home/core/.ssh/
    echo 'core ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/core
    chmod 0440 /etc/sudoers.d/core
fi
