---
# Included, so that the first host that asks has them signed for all, whatever the first host of the play has.
- name: site_certificates | Ask for certificates and sign them
  ansible.builtin.include_role:
    name: flotilla.cluster.pki
    tasks_from: sign
    rolespec_validate: false
  when: __site.due.sign

# A cluster that is there is asked with certificates; on a new one they are installed with the services.
- name: site_certificates | Install what was signed
  ansible.builtin.include_role:
    name: flotilla.cluster.pki
    tasks_from: install
    rolespec_validate: false
  when: __site.due.keep
