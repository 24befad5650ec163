# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
# shellcheck shell=bash
#
# debian13 NAME[=VERSION]...: unpack packages of Debian 13 into the folder "programs", on a machine with any release of Debian. A release
# serves one build of a package only, so VERSION is how the package's version must begin.
debian13() {
    debian trixie "$@"
}

# debian SUITE NAME[=VERSION]...: the same with another release
debian() {
    local uri wanted file options suite=$1
    shift
    uri=$(apt-get indextargets --format "\$(REPO_URI)" 'Created-By: Packages' 'Label: Debian' | sed -n 1p)
    mkdir -p apt/lists/partial programs
    echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $uri $suite main" > apt/sources.list
    options=(-qq -o "Dir::Etc::sourcelist=$PWD/apt/sources.list" -o Dir::Etc::sourceparts=/dev/null -o "Dir::State::lists=$PWD/apt/lists"
        -o Dir::State::status=/dev/null -o Dir::Cache::pkgcache= -o Dir::Cache::srcpkgcache= -o Acquire::Languages=none -o APT::Sandbox::User=root)
    apt-get "${options[@]}" update
    apt-get "${options[@]}" download "${@%%=*}"
    for wanted; do
        file=$(echo "${wanted%%=*}"_*.deb)
        if [[ $wanted = *=* && $(dpkg-deb -f "$file" Version) != "${wanted#*=}"* ]]; then
            echo "look again: ${wanted%%=*} is $(dpkg-deb -f "$file" Version) now, no more ${wanted#*=}" >&2
            return 1
        fi
        dpkg-deb -x "$file" programs
    done
}

# build_etcd VERSION FILE: build that release of etcd from its Go module, in the current folder
build_etcd() {
    export CGO_ENABLED=0 GOFLAGS='-buildvcs=false -mod=mod'
    go mod init example.test/etcd 2> /dev/null
    go get "go.etcd.io/etcd/server/v3@v$1" 2> /dev/null
    go build -trimpath -o "$2" go.etcd.io/etcd/server/v3
}

# with_etcd COMMAND...: run it beside the etcd of "programs", in a network namespace of its own, where etcd's ports are free
with_etcd() {
    unshare --net bash -euo pipefail -s "$@" << 'EOF'
ip link set lo up
programs/usr/bin/etcd --data-dir data > log 2>&1 &
trap 'kill %1; wait' EXIT
timeout 60 bash -c 'until grep -q "ready to serve client requests" log; do sleep 0.5; done'
"$@"
EOF
}

# write_wrapper PROGRAM FILE: make FILE run a program of "programs" with the C library there, as this machine's may be older
write_wrapper() {
    local libraries
    libraries=$(find "$PWD/programs" -name 'lib*.so*' -printf '%h\n' | sort -u | paste -s -d :)
    cat > "$2" << EOF
#!/bin/sh
exec $(find "$PWD/programs" -type f -name 'ld-linux*') --library-path $libraries $(find "$PWD/programs" -type f -path "*bin/$1") "\$@"
EOF
    chmod +x "$2"
}

# haproxy13 VERSION: unpack that HAProxy of Debian 13, and make "./haproxy" run it
haproxy13() {
    debian13 "haproxy=$1" libc6 libcrypt1 libjemalloc2 liblua5.4-0 libopentracing-c-wrapper0t64 libopentracing1 libpcre2-8-0 libssl3t64 \
        libstdc++6 libgcc-s1 zlib1g libzstd1
    write_wrapper haproxy haproxy
}

# two_systemds PROGRAM: make "252/run" and "257/run" run that program of Debian 12's and Debian 13's systemd, each with its own libraries
two_systemds() {
    local pair
    for pair in bookworm:252 trixie:257; do
        mkdir "${pair#*:}"
        (
            cd "${pair#*:}" || exit
            debian "${pair%:*}" "systemd=${pair#*:}." libsystemd-shared libc6 libacl1 libaudit1 libblkid1 libcap-ng0 libcap2 libcrypt1 liblz4-1 \
                liblzma5 libmount1 libpam0g libpcre2-8-0 libseccomp2 libselinux1 libzstd1 zlib1g "libssl3$([ "$pair" = bookworm:252 ] || echo t64)"
            write_wrapper "$1" run
        )
    done
}
