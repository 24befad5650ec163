---
# Inventory group of the machines that boot from this server.
netboot_group: bare

# Those machines.
netboot_machines: "{{ groups[netboot_group] | default([]) }}"

# Folder on the controller that holds a folder of documents for each machine, as role cloud_config makes them.
netboot_documents: "{{ cloud_config_directory | default(inventory_dir ~ '/.cloud-config/' ~ pki_cluster | default('flotilla')) }}"

# Image, kernel and initramfs: a path on the controller, or a URL from which this server gets it; with its SHA-256.
netboot_image_url: ""
netboot_image_sha256: ""
netboot_kernel_url: ""
netboot_kernel_sha256: ""
netboot_initrd_url: ""
netboot_initrd_sha256: ""

# More arguments for the installer's kernel.
netboot_kernel_arguments: []

# Label of the image's file system that gets the documents, and the folder in it.
netboot_label: flotilla
netboot_seed_directory: /var/lib/cloud/seed/nocloud

# IPv4 network in which machines boot.
netboot_subnet: ""

# This server's address there.
netboot_address:

# "server" hands out addresses; "proxy" adds to what another DHCP server of the network says.
netboot_dhcp: server

# First and last address for machines whose address is not in the inventory. Without it, only machines of the inventory get one.
netboot_range: []

# Router and name servers that DHCP advertises.
netboot_gateway: ""
netboot_dns: []

# Port of the HTTP server.
netboot_http_port: 8090

# Folder on this server.
netboot_directory: /var/lib/flotilla/netboot

# File on the controller with the secret from which folder names are derived.
netboot_secret_file: "{{ inventory_dir }}/.netboot/{{ inventory_hostname }}.secret"
