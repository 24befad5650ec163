---
# The release from which "make test-upgrade" upgrades. "make release VERSION=..." writes this file.
version: 2.0.0
commit: "4ae4a619f214659ef112e6f1fd28a27c9ad45192"
