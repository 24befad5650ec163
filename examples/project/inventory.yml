---
# The cluster's machines. After each change:
#   ansible-playbook -i inventory.yml --ask-vault-pass flotilla.cluster.site
etcd:  # 1, 3 or 5 members; with three, any one machine may fail
  hosts:
    node-1:
    node-2:
    node-3:
machines:  # run the containers
  hosts:
    node-1:
    node-2:
    node-3:
all:
  hosts:
    node-1: {ansible_host: 192.0.2.11, ansible_user: root}
    node-2: {ansible_host: 192.0.2.12, ansible_user: root}
    node-3: {ansible_host: 192.0.2.13, ansible_user: root}
  vars:
    ansible_pipelining: true
    fleet_listen: 0.0.0.0:49153  # for the keys of access.yml
    # The vault password of this example is "example". README.md says how to replace the value.
    shop_password: !vault |
      $ANSIBLE_VAULT;1.1;AES256
      64623839656534316433343264663938346238303930303262623966356533363463393164356137
      6135643561373539643066383530643765366264663864380a636462326531363338386539343366
      66666631303965653764363364343263323136646362303661313861376165323237396663396636
      6361313130336563630a363838356531643466376337623335346366396565633836333538656561
      32376362393565653963383565613730373061653265313361623938333433613436
