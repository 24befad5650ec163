---
major_changes:
  - The cluster's secrets can be kept in git. New ones are encrypted with ``pki_ca_passphrase`` or the vault password of the run,
    a ``.gitignore`` hides those that are plain, and the playbook ``encrypt_secrets.yml`` encrypts existing ones. Only creating and
    rotating secrets needs a writable project; adding a machine does not.
minor_changes:
  - role pki - ``pki_secrets`` takes the cluster's secrets from variables and lookups.
  - role pki - a play that would create secrets in a read-only folder, in AWX, or with ``pki_read_only`` stops before it changes a
    host. One that creates certificate authorities says so, and where.
  - roles cloud_config, etcd, netboot - git ignores the documents, keys, tokens and plain secrets that they write on the controller.
breaking_changes:
  - role pki - ``pki_ca_passphrase`` also encrypts new and rotated files in ``etcd-users``. Read them with ``ansible-vault view`` or
    the lookup ``flotilla.cluster.secret``.
  - role fleet - the password of a new machine in etcd is derived from that of ``root``, and has no file. Keep ``root.old``.
