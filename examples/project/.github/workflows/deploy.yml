---
# Deploys with the two keys of access.yml. README.md says where to keep them.
name: Deploy
on:
  push:
    branches: [main]
  pull_request:
    types: [opened, reopened, synchronize, closed]
permissions:
  contents: read
concurrency: deploy-${{ github.event.pull_request.number || 'production' }}

defaults:
  run:
    working-directory: shop

jobs:
  production:
    if: github.event_name == 'push'
    runs-on: ubuntu-24.04
    environment: production
    env:
      FLEETCTL_ACCESS_KEY: ${{ secrets.PRODUCTION_KEY }}
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-python@v6
        with: {python-version: "3.15"}
      - run: tar -xf ../vendor/flotilla-cluster.tar.gz -C "$RUNNER_TEMP" && pip install "$RUNNER_TEMP/src"
      - run: flotilla -p shop up --wait

  preview:
    # a fork gets no key
    if: github.event_name == 'pull_request' && github.event.pull_request.head.repo.full_name == github.repository
    runs-on: ubuntu-24.04
    env:
      FLEETCTL_ACCESS_KEY: ${{ secrets.PREVIEW_KEY }}
      NAME: pr-${{ github.event.pull_request.number }}
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-python@v6
        with: {python-version: "3.15"}
      - run: tar -xf ../vendor/flotilla-cluster.tar.gz -C "$RUNNER_TEMP" && pip install "$RUNNER_TEMP/src"
      - if: github.event.action != 'closed'
        run: flotilla -p "$NAME" up --wait --clone staging --for 14d --host "$NAME.preview.example"
      - if: github.event.action == 'closed'
        run: flotilla -p "$NAME" down --yes
