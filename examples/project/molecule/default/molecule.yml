---
ansible:
  env: {ANSIBLE_COLLECTIONS_PATH: ../../collections, PYTHONPATH: ../../collections}
  playbooks:
    create: ../../collections/ansible_collections/flotilla/cluster/playbooks/molecule/create.yml
    converge: ../../site.yml
    destroy: ../../collections/ansible_collections/flotilla/cluster/playbooks/molecule/destroy.yml
provisioner:
  inventory:
    group_vars:
      all: {shop_password: only for tests}
verifier:
  name: testinfra
