---
# for ansible-test
modules:
  # see meta/runtime.yml
  python_requires: ">=3.11"
