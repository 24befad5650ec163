---
removed_features:
  - Filters that only the roles used are gone - ``cloud_config_keys``, ``cloud_config_services``, ``etcd_scale_plan``,
    ``etcd_token_problems``, ``etcd_upgrade_plan``, ``netboot_plan``, ``nft_ruleset``, ``packages_due``, ``reset_services`` and
    ``restarts_due``.
    So are the lookups ``file_texts`` and ``rendered``; ``ansible.builtin.file`` and ``ansible.builtin.template`` do the same.
