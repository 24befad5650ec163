---
# The release from which "make test-upgrade" upgrades. "make release VERSION=..." writes this file.
version: 2.1.0
commit: "4b19019d8faf8eff39a7c0ece50e72a14d33ecf4"
