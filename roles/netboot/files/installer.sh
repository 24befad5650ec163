#!/bin/sh
# Writes a disk from the network, once, and tells the server. Runs in an initramfs of initramfs-tools with busybox, for
# boot=flotilla on the kernel's command line. POSIX sh; what it does comes from the server as words, never as code.

say() {
    echo "flotilla: $*" >/dev/console
}

# One attempt that failed: nothing more is done, the server gets to know, and the next one begins in half a minute.
give_up() {
    say "$*"
    report failed "$*"
    exit 1
}

# --- the network, as the kernel's command line has it ---

# The kernel's name of an interface that is named by its MAC address; any other name stays as it is.
device() {
    case "$1" in
        ??:??:??:??:??:??)
            for found in /sys/class/net/*; do
                # not a bond or VLAN, which may have the same address
                if [ -e "$found/device" ] && [ "$(cat "$found/address")" = "$1" ]; then
                    echo "${found##*/}"
                    return
                fi
            done
            ;;
    esac
    echo "$1"
}

step() {
    old_ifs=$IFS
    IFS=,
    # shellcheck disable=SC2086 # to be split
    set -- $1
    IFS=$old_ifs
    case "$1" in
        name)
            from=$(device "$2")
            [ "$from" = "$3" ] && return
            if [ -e "/sys/class/net/$3" ]; then
                # the kernel gave the name to another, which is found by its MAC address when its turn comes
                ip link set dev "$3" down
                ip link set dev "$3" name "was$(cat "/sys/class/net/$3/ifindex")"
            fi
            ip link set dev "$from" down
            ip link set dev "$from" name "$3"
            ;;
        bond)
            modprobe bonding max_bonds=0
            echo "+$2" >/sys/class/net/bonding_masters
            echo "$3" >"/sys/class/net/$2/bonding/mode"
            echo 100 >"/sys/class/net/$2/bonding/miimon"
            for part in $(echo "$4" | tr + ' '); do
                part=$(device "$part")
                ip link set dev "$part" down
                echo "+$part" >"/sys/class/net/$2/bonding/slaves"
            done
            ;;
        vlan)
            modprobe 8021q
            ip link set dev "$3" up
            ip link add link "$3" name "$2" type vlan id "$4"
            ;;
        mtu) ip link set dev "$(device "$2")" mtu "$3" ;;
        up) ip link set dev "$(device "$2")" up ;;
        address) ip address add "$3" dev "$(device "$2")" ;;
        route) ip route add "$3" ${4:+via "$4"} dev "$(device "$2")" ;;
        dhcp) ipconfig -t 60 -c dhcp -d "$(device "$2")" ;;
        *) say "does not know how to '$1'" ;;
    esac
}

# --- the server ---

fetch() {
    # without -T: a busybox that was built without it falls over it
    wget -q -O - "$1"
}

# report WHAT TEXT: leaves a word about this machine at the server, 0 when it has it
report() {
    hostport=${url#http://}
    hostport=${hostport%%/*}
    host=${hostport%:*}
    # an IPv6 address stands in brackets
    host=${host#[}
    host=${host%]}
    {
        printf 'PUT /%s/%s HTTP/1.0\r\nHost: %s\r\nContent-Length: %s\r\n\r\n' "$1" "$key" "$hostport" "${#2}"
        printf '%s' "$2"
    } | nc -w 10 "$host" "${hostport##*:}" 2>/dev/null | grep -q '^HTTP/1.. 20'
}

# --- the disk ---

is_there() {
    [ -b "$1" ]
}

# How many zeros dd reads with these arguments
zeros() {
    dd "$@" bs=1048576 2>/dev/null | tr -cd '\000' | wc -c
}

# 0 when nothing can be lost: partition tables, file systems, RAID and LVM all write near the beginning or the end. Zeros
# are counted, because a disk that cannot be read there is not empty.
is_empty() {
    size=$(blockdev --getsize64 "$1") || return 1
    before=$((size / 1048576 - 1))
    [ "$before" -ge 1 ] || return 1
    [ "$(zeros if="$1" count=1)" -eq 1048576 ] &&
        [ "$(zeros if="$1" skip="$before")" -eq $((size - before * 1048576)) ]
}

is_partition() {
    real=$(readlink -f "$1")
    [ -e "/sys/class/block/${real##*/}/partition" ]
}

# How many disks the machine has, without drives that are empty
count_disks() {
    count=0
    for found in /sys/block/*; do
        case "${found##*/}" in
            sr[0-9]* | fd[0-9]* | *boot[01]) continue ;;
        esac
        [ -e "$found/device" ] && [ "$(cat "$found/size")" -gt 0 ] || continue
        [ "$(cat "$found/hidden" 2>/dev/null)" = 1 ] || count=$((count + 1))
    done
    echo "$count"
}

# 0 when the name stands for the same disk at every boot
is_lasting() {
    case "$1" in
        /dev/disk/*) return 0 ;;
    esac
    [ "$(count_disks)" -le 1 ]
}

unpack() {
    case "$1" in
        gzip) gunzip -c ;;
        xz) xzcat ;;
        bzip2) bunzip2 -c ;;
        *) cat ;;
    esac
}

# The image goes through once: to its checksum, and unpacked to the disk. 0 when all of it arrived as it should.
# Its beginning is written last: a machine that loses power before has a disk that is still empty, and begins again.
write_image() {
    rm -f /run/sum /run/sum.is /run/failed
    mkfifo /run/sum
    sha256sum </run/sum >/run/sum.is &
    summing=$!
    { fetch "$image" || echo "cannot fetch $image" >/run/failed; } | tee /run/sum |
        { unpack "$unpack" || echo "cannot unpack $image" >/run/failed; } |
        {
            dd of=/run/beginning bs=65536 count=16 iflag=fullblock 2>/dev/null
            put seek=1 || { echo "cannot write it to $disk" >/run/failed; cat >/dev/null; }
        }
    wait "$summing"
    read -r is rest </run/sum.is
    : "$rest"
    [ "$is" = "$sha256" ] || echo "the image has the SHA-256 $is in place of $sha256" >>/run/failed
    [ ! -s /run/failed ] || return 1
    put if=/run/beginning || { echo "cannot write it to $disk" >/run/failed; return 1; }
}

# Writes to the disk, and knows only then whether the disk has taken it
put() {
    dd "$@" of="$disk" bs=1048576 conv=notrunc,fsync 2>/dev/null
}

# So that a disk that got half of an image neither boots nor looks like one that somebody needs, and so that nothing that
# an image is too small to cover, such as the end of a RAID, turns up in the installed system
clear_ends() {
    size=$(blockdev --getsize64 "$disk") || return
    before=$((size / 1048576 - 1))
    dd if=/dev/zero of="$disk" bs=1048576 count=1 conv=notrunc 2>/dev/null
    dd if=/dev/zero of="$disk" bs=512 seek=$((before * 2048)) count=$((size / 512 - before * 2048)) conv=notrunc 2>/dev/null
    sync
}

# The partition of the disk that has the label, mounted; else 1
mount_labelled() {
    blockdev --rereadpt "$disk" 2>/dev/null
    udevadm settle --timeout=10
    real=$(readlink -f "$disk")
    for entry in /sys/class/block/"${real##*/}"/*/partition; do
        [ -e "$entry" ] || continue
        part=${entry%/partition}
        part=/dev/${part##*/}
        [ "$(blkid -s LABEL -o value "$part")" = "$label" ] || continue
        type=$(blkid -s TYPE -o value "$part")
        modprobe -q "$type"
        mkdir -p /run/installed
        mount -t "$type" "$part" /run/installed && return 0
    done
    return 1
}

mark() {
    printf '%s' "$key" | sha256sum | cut -d ' ' -f 1
}

# 0 when this very installation is on the disk already, and only the server does not know. Whose installation there is goes
# to $earlier.
is_done() {
    seen='' earlier=''
    mount_labelled || return 1
    { read -r seen; read -r earlier; } 2>/dev/null </run/installed/.flotilla-installed
    umount /run/installed
    [ "$seen" = "$(mark)" ]
}

write_documents() {
    mount_labelled || { echo "the image has no partition labelled $label" >/run/failed; return 1; }
    mkdir -p "/run/installed$seed"
    [ "$seed" = / ] || chmod 0700 "/run/installed$seed"
    while read -r word name digest; do
        [ "$word" = document ] || continue
        fetch "$url/keys/$key/$name" >"/run/installed$seed/$name"
        chmod 0600 "/run/installed$seed/$name"
        if [ "$(sha256sum <"/run/installed$seed/$name" | cut -d ' ' -f 1)" != "$digest" ]; then
            echo "$name did not arrive as the server has it" >/run/failed
            umount /run/installed
            return 1
        fi
    done </run/orders
    # last, so that it stands for all of it
    { mark; echo "$machine"; } >/run/installed/.flotilla-installed
    sync
    umount /run/installed
}

# It ends with 3 when the server cannot be reached or has no orders for the machine any more
attempt() {
    if ! fetch "$url/keys/$key/orders" >/run/orders; then
        say "cannot fetch the orders of $key from $url; is the network as the inventory says?"
        exit 3
    fi
    machine='' disk='' wipe=no image='' sha256='' unpack=none label='' seed=/
    while read -r word value; do
        case "$word" in
            machine) machine=$value ;;
            disk) disk=$value ;;
            wipe) wipe=$value ;;
            image) image=$value ;;
            sha256) sha256=$value ;;
            unpack) unpack=$value ;;
            label) label=$value ;;
            seed) seed=$value ;;
        esac
    done </run/orders
    tries=30
    until is_there "$disk"; do
        tries=$((tries - 1))
        [ "$tries" -gt 0 ] || give_up "there is no disk $disk; correct netboot_disk"
        sleep 1
    done
    ! is_partition "$disk" || give_up "$disk is a partition; correct netboot_disk, which is a whole disk"
    if is_done; then
        say "$disk has this installation already"
        return 0
    fi
    # netboot_wipe may stand in the inventory since the first time
    [ -z "$machine" ] || [ "$earlier" != "$machine" ] ||
        give_up "$disk has this generation of the machine, installed by another server, with another netboot_secret_file or for" \
            "another MAC address, and stays as it is; to install the machine anew raise netboot_generation"
    if ! is_empty "$disk"; then
        [ "$wipe" = yes ] ||
            give_up "$disk is not empty and stays as it is; to destroy what is on it set netboot_wipe to the host's name"
        is_lasting "$disk" ||
            give_up "$disk is not empty and stays as it is: the machine has several disks, and $disk may be another of them" \
                "at each boot; name it in netboot_disk by its link in /dev/disk/by-id or /dev/disk/by-path"
        say "$disk is not empty, and netboot_wipe says that this is wanted"
        clear_ends
    fi
    say "writing $image to $disk"
    if ! write_image; then
        clear_ends
        give_up "$(cat /run/failed)"
    fi
    if ! write_documents; then
        clear_ends
        give_up "$(cat /run/failed)"
    fi
    say "$disk is installed"
}

# --- what initramfs-tools calls in place of mounting a root file system ---

mountroot() {
    url='' key=''
    # shellcheck disable=SC2013 # words are what is wanted
    for word in $(cat /proc/cmdline); do
        case "$word" in
            flotilla.url=*) url=${word#*=} ;;
            flotilla.key=*) key=${word#*=} ;;
        esac
    done
    wait_for_udev 10
    # shellcheck disable=SC2013 # words are what is wanted
    for word in $(cat /proc/cmdline); do
        case "$word" in
            flotilla.net=*) step "${word#*=}" ;;
        esac
    done
    lost=0
    until (attempt); do
        case $? in
            3) lost=$((lost + 1)) ;;
            *) lost=0 ;;
        esac
        # the network and the key are those of the kernel's command line: only another boot brings corrected ones
        [ "$lost" -lt 10 ] || reboot -f
        sleep 30
    done
    # Nothing is written any more: without the server's knowledge the machine would only come back here.
    until report installed ''; do
        say "cannot tell $url that the machine is installed; trying again"
        sleep 5
    done
    say "the server knows; the machine boots from its disk now"
    sync
    reboot -f
    sleep 60
}
