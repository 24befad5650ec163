---
# The host names that Ansible takes for the controller.
__cloud_config_controller: [localhost, 127.0.0.1, "::1"]
