---
# The release from which "make test-upgrade" upgrades. "make release VERSION=..." writes this file.
version: 3.0.0
commit: "60d2e527a9b38026c8b78293b25bb3aa1514a296"
