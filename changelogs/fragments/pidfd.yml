---
bugfixes:
  - >-
    Molecule - local hosts can be killed and destroyed with a Python that lacks ``os.pidfd_open``, such as conda-forge's.
