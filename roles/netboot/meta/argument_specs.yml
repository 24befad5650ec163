---
argument_specs:
  main:
    short_description: Machines that boot from the network and install themselves
    description:
      - Serves what bare-metal machines boot from, over DHCP, TFTP and HTTP. Each machine of the inventory writes an image to
        its disk once, with the documents that role C(cloud_config) has made for it, and boots from the disk from then on.
    author:
      - flotilla.cluster contributors
    options:
      netboot_mac:
        description: MAC address from which a machine boots, with colons, hyphens, dots or no separator. Set it for each
          machine; the server needs none. Without it, that of the first of its C(networks) that has one.
        type: str
      netboot_disk:
        description: Whole disk that a machine installs to. Set it for each machine.
        type: str
      netboot_wipe:
        description: Set it to the machine's own name to allow wiping its disk. Otherwise only an empty disk is written.
          On a machine with several disks O(netboot_disk) has to be a symlink in C(/dev/disk/by-id) or C(/dev/disk/by-path)
          then.
        type: str
      netboot_generation:
        description: Number of a machine's installation. Raise it to reinstall the machine at its next network boot.
        type: int
      netboot_group:
        description: Inventory group of the machines that boot from this server.
        type: str
        default: bare
      netboot_machines:
        description: Machines that boot from this server. The default is those of C(netboot_group).
        type: list
        elements: str
      netboot_documents:
        description: Folder on the controller that holds a folder of documents for each machine, as role C(cloud_config) makes
          them.
        type: path
      netboot_image_url:
        description: Disk image, raw or compressed (.gz, .xz, .bz2). A path on the controller, or a URL from which this
          server gets it.
        type: str
        default: ""
      netboot_image_sha256:
        description: SHA-256 of the image file, before decompression.
        type: str
        default: ""
      netboot_kernel_url:
        description: Kernel of the installer, likewise.
        type: str
        default: ""
      netboot_kernel_sha256:
        description: SHA-256 of the kernel.
        type: str
        default: ""
      netboot_initrd_url:
        description: Initramfs of the installer, likewise. One that initramfs-tools has made, with busybox.
        type: str
        default: ""
      netboot_initrd_sha256:
        description: SHA-256 of the initramfs.
        type: str
        default: ""
      netboot_kernel_arguments:
        description: More arguments for the installer's kernel, such as V(console=ttyS0).
        type: list
        elements: str
        default: []
      netboot_label:
        description: Label of the image's file system that gets the documents.
        type: str
        default: flotilla
      netboot_seed_directory:
        description: Folder of that file system for the documents. For Ignition on Flatcar give V(/), and V(OEM) as the label.
        type: str
        default: /var/lib/cloud/seed/nocloud
      netboot_subnet:
        description: IPv4 network in which machines boot, with its prefix length.
        type: str
        default: ""
      netboot_address:
        description: This server's own address there. The default is bootstrap_address.
        type: str
      netboot_dhcp:
        description: >-
          Whether to hand out addresses, V(server), or to add to what another DHCP server of the network says, V(proxy).
        type: str
        choices: [server, proxy]
        default: server
      netboot_range:
        description: First and last address for machines whose address is not in the inventory. Without it, only machines of
          the inventory get one.
        type: list
        elements: str
        default: []
      netboot_gateway:
        description: Router that DHCP advertises.
        type: str
        default: ""
      netboot_dns:
        description: Name servers that DHCP advertises.
        type: list
        elements: str
        default: []
      netboot_http_port:
        description: Port of the HTTP server.
        type: int
        default: 8090
      netboot_directory:
        description: Folder on this server.
        type: path
        default: /var/lib/flotilla/netboot
      netboot_secret_file:
        description: File on the controller with the secret from which folder names are derived. It is created if missing.
        type: path
