---
# Puts upstream's fleet in the place of the collection's, on hosts that site.yml has made with upstream.VARIABLES. Another
# run of site.yml brings the collection's back.
- name: Run upstream's fleet
  hosts: machines
  gather_facts: false
  tasks:
    - name: Make its folder
      ansible.builtin.file:
        path: /opt/flotilla/fleet
        state: directory
        mode: "0755"

    - name: Unpack it
      ansible.builtin.unarchive:
        src: "{{ upstream_archive }}"
        dest: /opt/flotilla/fleet
        extra_opts: [--strip-components=1]

    # Its fleetd does not find out that a registration arrived whose answer was late, and locks itself out for a while.
    - name: Let it wait for etcd
      ansible.builtin.lineinfile:
        path: /etc/fleet/fleet.conf
        line: etcd_request_timeout=5.0

    - name: Describe its service
      ansible.builtin.copy:
        dest: /etc/systemd/system/fleet.service
        mode: "0644"
        content: |
          [Unit]
          After=network-online.target dbus.service etcd.service docker.service fleet.socket
          Requires=fleet.socket
          StartLimitIntervalSec=0

          [Service]
          ExecStart=/opt/flotilla/fleet/fleetd -config /etc/fleet/fleet.conf
          ExecStartPre=/bin/rm -rf /run/fleet/agent
          Restart=always
          RestartSec=1
          TimeoutStopSec=45
          RuntimeDirectory=fleet
          RuntimeDirectoryPreserve=yes

          [Install]
          WantedBy=multi-user.target

    # When site.yml replaces it, it may wait for an etcd that no longer serves it. A drop-in outlasts its unit file.
    - name: Make the folder of its drop-in
      ansible.builtin.file:
        path: /etc/systemd/system/fleet.service.d
        state: directory
        mode: "0755"

    - name: Have it killed when it is stopped
      ansible.builtin.copy:
        dest: /etc/systemd/system/fleet.service.d/upstream.conf
        mode: "0644"
        content: |
          [Service]
          ExecStop=/bin/sh -c 'grep -qs "^/opt/flotilla/fleet/" "/proc/${MAINPID}/cmdline" && kill -KILL "${MAINPID}" || :'

    - name: Start it
      ansible.builtin.systemd_service:
        name: fleet.service
        state: restarted
        daemon_reload: true

    - name: See all machines from each
      ansible.builtin.command:
        argv: [/opt/flotilla/fleet/fleetctl, list-machines, --no-legend]
      register: upstream_machines
      changed_when: false
      until: upstream_machines.stdout_lines | length == ansible_play_hosts | length
      retries: 60
      delay: 1
