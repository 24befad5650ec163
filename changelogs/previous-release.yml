---
# The release from which "make test-upgrade" upgrades. "make release VERSION=..." writes this file.
version: 1.0.0
commit: "051072ef88a60f5a80bebfae6f8b132b000d1f43"
