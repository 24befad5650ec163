---
# Included, so that the first host that asks has them signed for all, whatever the first host of the play has.
- name: site_certificates | Request and sign certificates
  ansible.builtin.include_role:
    name: flotilla.cluster.pki
    tasks_from: sign
    rolespec_validate: false
  when: __site.due.sign

# A cluster that is there is asked with certificates; on a new one they are installed with the services.
- name: site_certificates | Install the signed certificates
  ansible.builtin.include_role:
    name: flotilla.cluster.pki
    tasks_from: install
    rolespec_validate: false
  when: __site.due.keep
