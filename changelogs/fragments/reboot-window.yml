---
minor_changes:
  - role fleet - ``fleet_reboot_window`` names a time in which machines that ask for a reboot do so by themselves, one at a time.
  - role fleet - machines install the updates of ``unattended-upgrades`` one after the other.
  - site.yml - members of etcd that are no machines take turns at updates and reboots, too, and notices tell their warnings.
  - role fleet - without a window, a reboot that updates asked for a week ago is a notice.
