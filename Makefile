# `make` alone lists the targets.
SHELL := /bin/bash
.DEFAULT_GOAL := help

HOSTS ?= 3
HOST ?= core-01
# an environment variable, so that the shell does not take it apart
export CMD ?=
BIN := .venv/bin
# Programs of .venv first: ansible starts some of its own by name.
export PATH := $(CURDIR)/$(BIN):$(PATH)
# Container images often set this. Each of the hundreds of processes that the tests start would compile Ansible again.
unexport PYTHONDONTWRITEBYTECODE
# Plays create no secrets in a CI job, and the clusters that are made here need some.
unexport CI

.PHONY: help
help: ## list the targets
	@awk -F ':.*## ' '/^##@/ {printf "\n%s\n", substr($$0, 5)} /^[a-z-]+:.*## / {printf "  %-21s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

##@ A cluster on this machine, as root
.PHONY: up down ssh
up: venv ## start a cluster of local hosts (HOSTS=3) and print its machines and units
	@$(BIN)/python tools/up.py --hosts $(HOSTS)

down: ## stop the local hosts and remove all that was made for them
	@python3 tools/hosts.py down --cluster local --all

ssh: ## open a shell on a local host (HOST=core-01), or run one command there (CMD='uptime')
	@python3 tools/hosts.py ssh --cluster local $(HOST) $${CMD:+"$$CMD"}

##@ Tests
.PHONY: check test lint pytest test-page units sanity integration molecule releases base apt-lists chromium
check: venv ## linters and the tests of what has changed, without root (BASE=COMMIT: changed since that commit)
	@$(BIN)/python tools/check.py --base '$(BASE)'

RUN_SUITES = $(BIN)/python tools/run_suites.py
ON_LAST_COMMIT = $(if $(LANES),--lanes $(LANES)) $(if $(AGAIN),--again) $(if $(LIST),--list) --only $(SUITES)

# One lane has the hosts, and the other the suites that keep processors busy.
test: venv ## what CI runs: linters, the tests without hosts, and the guide on three hosts
	@$(RUN_SUITES) test --lanes 2

.PHONY: gate test-all prepare
gate: venv ## the suites that the changed paths need, on the last commit (BASE=COMMIT, LIST=1, SUITES='test-git ...', AGAIN=1, LANES=3)
	@$(RUN_SUITES) gate --base '$(BASE)' $(ON_LAST_COMMIT)

test-all: venv ## all suites, on the last commit, before a release; resumes (LIST, SUITES, AGAIN and LANES as for gate)
	@$(RUN_SUITES) all $(ON_LAST_COMMIT)

# what suites that run side by side would all install
prepare: venv apt-lists base chromium

##@ Suites (tests/suites.toml)
LINTERS := lint-ansible lint-types lint-yaml lint-python lint-docs lint-suites
.PHONY: $(LINTERS)
lint: venv ## ruff, mypy, yamllint, ansible-lint, documentation, changelog, and the table of suites
	@$(MAKE) --no-print-directory --jobs=2 --output-sync=target $(LINTERS)

lint-python:
	$(BIN)/ruff check --quiet
	$(BIN)/ruff format --check --quiet
	$(BIN)/shellcheck tools/*.sh tests/bench/*.sh tests/engine/*.sh vagrant/lib/*.sh .ci/run

lint-types:
	$(BIN)/mypy
	$(BIN)/mypy --python-version $(file <.python-version) tools

lint-yaml:
	$(BIN)/yamllint --strict .

# Playbooks that others import are loaded with an inventory, and that of local hosts may not be there.
lint-ansible:
	ANSIBLE_INVENTORY=examples/inventory/hosts.yml $(BIN)/ansible-lint -q

lint-docs:
	$(BIN)/antsibull-changelog lint
	$(BIN)/antsibull-docs lint-collection-docs --plugin-docs --validate-collection-refs=self .

lint-suites:
	$(BIN)/python tools/suites.py

# Whole files, so that their fixtures are made once; in the order of testpaths, which begins with the slowest.
PARALLEL := --numprocesses=2 --dist=loadfile --no-loadscope-reorder
pytest: venv apt-lists ## plain pytest: fleet, tools, roles' documentation, and the unit tests of plugins
	$(BIN)/pytest $(PARALLEL)

test-page: venv apt-lists chromium ## the page of flotilla web in a real browser
	$(BIN)/pytest tests/page

units: venv ## ansible-test units: modules on the machines' oldest Python
	@$(BIN)/python tools/run_ansible_test.py units

sanity: venv ## ansible-test sanity: on the machines' oldest Python and that of .venv
	@$(BIN)/python tools/run_ansible_test.py sanity

integration: venv apt-lists ## modules on a real etcd, the distribution's, and a real fleet
	$(BIN)/pytest $(PARALLEL) tests/integration -m 'not slow'

# Most suites have this machine's release of Debian, and three scenarios the next one.
molecule test-firstboot: export HOSTS_SUITE ?= trixie
molecule: venv base ## the Molecule scenario: three hosts with Debian 13 become a cluster, and a user without root deploys and operates examples/gallery
	$(BIN)/molecule test --scenario-name default

releases: venv base ## plays with the oldest ansible-core and the pinned one, and a search for their secrets
	$(BIN)/pytest tests/releases

# once a machine, some minutes, which Ansible and pytest would not show
base:
	@python3 tools/hosts.py base

# for the slow Molecule scenarios
.PHONY: pinned-etcd
pinned-etcd: venv apt-lists
	@PYTHONPATH=.collections:src:tools:tests $(BIN)/python -m support.etcd_builds

# tests run the distribution's etcd, which apt knows only once it has a list of packages
apt-lists:
	@ls /var/lib/apt/lists/*Packages* >/dev/null 2>&1 || apt-get -qq update

chromium:
	@command -v chromium-headless-shell chromium >/dev/null || DEBIAN_FRONTEND=noninteractive \
		apt-get -qq -y --no-install-recommends install chromium-headless-shell fonts-inter >/dev/null

.PHONY: test-upstream test-integration
UPSTREAM := $(wildcard tests/integration/test_upstream*.py)
test-upstream: venv apt-lists base ## upstream's fleetctl with our fleet, and our modules with upstream's fleet, built with Go
	$(BIN)/pytest $(UPSTREAM) -m slow

test-integration: venv apt-lists base ## modules on etcd 3.5 to 3.7, built with Go; tools/hosts.py; the Vagrantfile
	$(BIN)/pytest tests/integration -m slow $(addprefix --ignore=,$(UPSTREAM))

.PHONY: test-faults test-faults-quick
test-faults-quick: venv base ## some faults on three local hosts
	$(BIN)/pytest tests/faults -m quick --durations=0

test-faults: venv base ## every fault on three local hosts, and broken variants that must be found
	$(BIN)/pytest tests/faults -v --durations=0

.PHONY: test-faults-old-etcd
test-faults-old-etcd: venv base ## the faults that only Debian 12's etcd 3.4 has
	HOSTS_ETCD=distribution FAULTS_CLUSTER=old-etcd $(BIN)/pytest tests/faults -v -k 'lease_etcd_forgot or causes_no_election'

.PHONY: soak
soak: venv base ## thousands of changes and crashes of units, then 29 years without a hand (SOAK_MINUTES=3)
	FAULTS_CLUSTER=$${FAULTS_CLUSTER:-soak} $(BIN)/pytest tests/soak -rP

.PHONY: chaos
chaos: export FAULTS_HOSTS = $(HOSTS)
chaos: export CHAOS_SECONDS ?= 60
chaos: venv base ## random faults on local hosts (HOSTS=3, CHAOS_SECONDS=60, CHAOS_RUNS=1, TEST_SEED=...), judged by a witness
	$(BIN)/pytest tests/faults/test_chaos.py -v -rP --durations=0
	$(BIN)/pytest tests/healing/test_chaos.py -v -rP

.PHONY: test-firstboot test-cloud test-vagrant test-vagrant-libvirt
test-vagrant: venv apt-lists ## vagrant up with LXC and a box made here, three machines listed
	$(BIN)/pytest -rP tests/vagrant -k lxc

test-vagrant-libvirt: venv apt-lists ## the same with libvirt, its machines emulated in software
	$(BIN)/pytest -rP tests/vagrant -k libvirt

test-cloud: venv apt-lists base ## documents on running hosts, judged by Ignition, cloud-init and CoreOS's agent
	$(BIN)/pytest tests/cloud

.PHONY: test-netboot
test-netboot: venv apt-lists ## a bare virtual machine installs itself from the network and joins
	$(BIN)/pytest -rP tests/netboot

test-firstboot: venv base pinned-etcd ## three hosts that get user-data and nothing else become a cluster
	$(BIN)/molecule test --scenario-name firstboot

.PHONY: test-immutable test-immutable-road test-ignition test-bundle
test-immutable: venv apt-lists base bundle ## hosts like Flatcar: applications, bundles that are new or bad, updates of the OS
	$(BIN)/pytest -v -rP tests/immutable --ignore=tests/immutable/test_bundle.py

test-immutable-road: venv apt-lists base bundle ## what depends on the system of the suite molecule, on hosts like Flatcar
	$(BIN)/molecule test --scenario-name immutable

test-ignition: venv base bundle ## three hosts like Flatcar that get an Ignition document and nothing else become a cluster
	$(BIN)/molecule test --scenario-name ignition

test-bundle: venv apt-lists bundle ## the bundle is reproducible, and its programs run with nothing but glibc, arm64 under emulation
	$(BIN)/pytest -v tests/immutable/test_bundle.py

.PHONY: bench-bundle
bench-bundle: venv base bundle ## site.yml with the bundle, beside packages from apt's cache
	@$(BIN)/python tests/bench/bench_bundle.py

.PHONY: test-services
test-services: venv base pinned-etcd ## every example of a service deployed, updated, hurt and removed, on three hosts
	$(BIN)/molecule test --scenario-name services

.PHONY: test-compose
test-compose: venv apt-lists base ## ten well-known applications by their compose files, on three hosts that lose one
	$(BIN)/pytest -v -rP tests/compose

.PHONY: test-replicas
test-replicas: venv apt-lists base ## replicas beside real docker compose, through crashes, reboots and a failing supervisor, with docker and podman
	$(BIN)/pytest -v tests/replicas$(if $(PROJECTS),/compare_projects.py)

.PHONY: test-upgrade
test-upgrade: venv apt-lists base ## from the last release to this commit: site.yml restarts no container
	$(BIN)/pytest -v tests/upgrade

.PHONY: test-network
test-network: venv apt-lists base ## names, isolation, routes, NAT and faults of the network, with docker and podman
	$(BIN)/pytest -v tests/network

.PHONY: test-volumes
test-volumes: venv base ## volumes that move, are lost, copied and taken over; standby copies; PostgreSQL's commits (FAULTS=4); Patroni (POWER_CUTS=1)
	$(BIN)/pytest -v -rP tests/volumes

.PHONY: test-healing
test-healing: venv apt-lists base ## sick machines, replicas that fail, routes' keys, requests in deployments, DNS challenges and floating addresses
	$(BIN)/pytest -v -rP tests/healing

.PHONY: test-limits
test-limits: venv apt-lists base ## one application floods disk, inodes, log, memory, processes and etcd, and hurts no other
	$(BIN)/pytest -v tests/limits

.PHONY: bench-healing
bench-healing: venv base ## idle processor time beside 051072ef, Swarm with a sick docker, and faults at load 30 (LOAD_MINUTES=60)
	@$(BIN)/python tests/bench/bench_healing.py

.PHONY: bench-files
bench-files: venv ## what a project folder of 39 MB costs fleetd, etcd and another application
	@PYTHONPATH=.collections $(BIN)/python tests/bench/bench_files.py

.PHONY: bench-applications
bench-applications: venv ## what a deployment and each command cost alone, ten times as large, and beside 200 applications
	@PYTHONPATH=.collections $(BIN)/python tests/bench/bench_applications.py

.PHONY: bench-volumes
bench-volumes: venv base ## PostgreSQL with 1 GB under writes: what a standby costs, moves and clones
	$(BIN)/pytest -s tests/bench/bench_volumes.py

.PHONY: bench-postgres
bench-postgres: venv apt-lists base ## PostgreSQL with a standby beside Patroni and pgBackRest, on the same hosts in one run (TRIES=3 GIGABYTES=1)
	$(BIN)/pytest -s tests/bench/bench_postgres.py

.PHONY: bench-what-if
bench-what-if: venv ## processor time of "if a machine dies" for 100 machines and 1,000 replicas
	@PYTHONPATH=src $(BIN)/python tests/bench/bench_what_if.py

.PHONY: bench-backups
bench-backups: venv base ## the slowest request to PostgreSQL with uploads while it is backed up
	$(BIN)/pytest -s tests/bench/bench_backups.py

# Both take packages from Debian's testing suite, which moves.
.PHONY: test-ubuntu test-engine-update
test-ubuntu: venv apt-lists base ## the main road on hosts like a current Ubuntu: docker 28 with containerd's store, ufw, systemd-resolved
	$(BIN)/pytest -rP tests/ubuntu

test-engine-update: venv apt-lists base ## docker goes from 20.10 to 28 under an application, with engines and image stores mixed
	$(BIN)/pytest tests/engine_update

.PHONY: test-quadlets
test-quadlets: venv apt-lists base ## what podman's generator makes of Quadlets, and a folder of them on three hosts
	$(BIN)/pytest -rP tests/quadlets

.PHONY: test-guide test-drill
# Building the pinned etcd would take a fresh machine minutes.
test-guide test-drill: export HOSTS_ETCD ?= distribution
test-guide: venv apt-lists base ## the commands of docs/guide.md, by a user without root
	$(BIN)/pytest -v tests/guide -k 'not drill'

test-drill: venv apt-lists base ## the same, then the loss of all machines and the controller, and docs/disaster-recovery.md
	$(BIN)/pytest -v tests/guide -k drill

.PHONY: test-access
test-access: venv apt-lists base ## a deployer with a key who tries to get root and the data of others, with docker and podman
	$(BIN)/pytest -v tests/access

.PHONY: test-git
test-git: venv apt-lists base ## a repository that three machines deploy, with a broken version and a lost machine
	$(BIN)/pytest -v -rP tests/git

.PHONY: test-project test-project-drivers
test-project: venv apt-lists base ## examples/project outside the clone: its scenario on local hosts, its vault and its workflow
	$(BIN)/pytest -v tests/project -k 'not container_driver'

test-project-drivers: venv apt-lists base ## that scenario with Molecule's drivers docker and podman
	$(BIN)/pytest -v tests/project -k container_driver

.PHONY: test-laptop
test-laptop: venv base apt-lists chromium ## exec, top, journal, drain and the page from outside, by ssh
	$(BIN)/pytest -v tests/laptop

.PHONY: test-team
test-team: venv base ## secrets in git, and jobs of ansible-runner on a read-only clone
	$(BIN)/pytest -v tests/team

.PHONY: test-monitoring
test-monitoring: venv apt-lists base ## Prometheus on three hosts, and an alert for each fault that is made
	$(BIN)/pytest -v tests/monitoring

.PHONY: test-backup
test-backup: venv apt-lists base ## backups, restores, clones and verifications of PostgreSQL under load; a generated history (BACKUP_MB=10)
	$(BIN)/pytest -v -rP tests/backup

.PHONY: test-old-units
test-old-units: venv base ## 58 units of CoreOS's days, without and with what the role provides for them
	$(BIN)/pytest -rP tests/oldunits

.PHONY: test-docker
test-docker: venv base pinned-etcd ## role docker with all it can, the firewall, images, a registry, podman, on four local hosts
	HOSTS_SUITE=$${HOSTS_SUITE:-trixie} $(BIN)/molecule test --scenario-name docker
	$(BIN)/pytest tests/engine

.PHONY: test-in-use
test-in-use: venv base pinned-etcd ## a host with docker, containers, a proxy and a firewall joins, and is what it was after reset.yml
	for suite in bookworm trixie; do HOSTS_SUITE=$$suite $(BIN)/molecule test --scenario-name in_use || exit; done

.PHONY: test-etcd test-etcd-members test-etcd-core test-etcd-secrets test-etcd-upkeep
ETCD_MEMBERS := $(patsubst %,tests/daytwo/test_%.py,forks growing killed lost_machines members swap)
ETCD_SECRETS := $(patsubst %,tests/daytwo/test_%.py,certificates renewal secrets)
test-etcd: test-etcd-members test-etcd-secrets test-etcd-upkeep ## the next three

test-etcd-members: venv base ## members of etcd that are added, removed and lost, and plays that are killed
	$(BIN)/pytest -v $(ETCD_MEMBERS)

test-etcd-secrets: venv base ## certificates and secrets that are renewed, rotated and recovered
	$(BIN)/pytest -v $(ETCD_SECRETS)

test-etcd-upkeep: venv base ## discovery, maintenance, reboots and upgrades of etcd
	$(BIN)/pytest -v tests/daytwo $(addprefix --ignore=,$(ETCD_MEMBERS) $(ETCD_SECRETS))

test-etcd-core: venv base
	$(BIN)/pytest -v -m core tests/daytwo

CORES := test-backup-core test-healing-core test-network-core test-volumes-core
.PHONY: test-backup-core test-healing-core test-network-core test-volumes-core
$(CORES): test-%-core: venv apt-lists base
	$(BIN)/pytest -v -m core tests/$*

##@ Measurements
.PHONY: bench-up bench-again bench-failover bench-fleet bench-loop bench-deploy bench-services bench-etcd bench-scale bench-page bench-power bench-quadlets bench-network
bench-up: venv ## the play beside a script that does the minimum, on fresh hosts
	@$(BIN)/python tests/bench/bench_up.py

bench-again: venv ## a play that changes nothing, beside that of an earlier commit (BEFORE=064c224), and on more hosts (HOSTS=30)
	@$(BIN)/python tests/bench/bench_again.py

bench-failover: venv ## from the death of a machine to its unit active elsewhere
	@$(BIN)/python tests/bench/bench_failover.py

bench-fleet: venv ## our fleet beside upstream's, on the same hosts in one run
	@$(BIN)/python tests/bench/bench_fleet.py

bench-loop: venv apt-lists ## flotilla up, the role and the git job beside docker compose up, on the same hosts in one run
	@$(BIN)/python tests/bench/bench_loop.py $(ARGS)

.PHONY: bench-days
bench-days: venv apt-lists base ## ps, logs and exec beside docker compose's, releases with errors, the figures' memory (ARGS=--help)
	@PYTHONPATH=.collections:src:tools:tests $(BIN)/python tests/bench/bench_days.py $(ARGS)

bench-deploy: venv ## 100 replicas beside the engine's API alone and Swarm, and the daemons' memory (ARGS=--help)
	@$(BIN)/python tests/bench/bench_deploy.py $(ARGS)

bench-network: venv ## what the network costs: site.yml, memory, starts, throughput and names, beside 051072ef
	@$(BIN)/python tests/bench/bench_network.py

bench-ports: venv ## requests a second at a published port, beside docker's own and beside c9fdd6ba
	@$(BIN)/python tests/bench/bench_ports.py

bench-quadlets: venv ## 100 Quadlets until they are active, beside 100 services with docker
	@$(BIN)/python tests/bench/bench_quadlets.py

bench-power: venv ## from power-on to all units active, beside one machine with plain systemd (UNITS=30)
	@$(BIN)/python tests/bench/bench_power.py

bench-services: venv ## what users notice of an update and of a changed password
	@$(BIN)/python tests/bench/bench_services.py

bench-etcd: venv ## keys put by a play, writes the role's etcd takes beside one by hand, and the last day two
	@$(BIN)/python tests/bench/bench_etcd.py

bench-scale: venv ## how fleet's engine grows: 1,000 simulated machines, 10,000 units, a real etcd
	@$(BIN)/python tests/bench/bench_scale.py

bench-page: venv apt-lists chromium ## the page of flotilla web with 300 machines and 3,000 units, and what it costs fleetd
	@$(BIN)/python tests/bench/bench_page.py

##@ Upkeep
.PHONY: bundle bundle-lock
bundle: venv dist/.built ## dist/: Python and all programs for hosts without packages, for amd64 and arm64 (docs/immutable.md)

dist/.built: $(wildcard tools/bundle*.py requirements/bundle-*.lock requirements/etcd/*) plugins/plugin_utils/_plan/from_git.py | venv
	@PYTHONPATH=tests $(BIN)/python tools/bundle.py $(addprefix --archive=,$(ARCHIVES))
	@touch $@

bundle-lock: venv ## pin Debian's newest packages for the bundle, and the Go modules of its etcd
	@PYTHONPATH=tests $(BIN)/python tools/bundle.py --lock

.PHONY: venv lock docs recordings site release archives
venv: ## make .venv from requirements/dev.txt
	@tools/venv.sh

lock: venv ## make requirements/dev.txt from dev.in (UPGRADE=1: with the newest versions)
	$(BIN)/uv pip compile --quiet --universal --python-version $(file <.python-version) --generate-hashes --no-emit-index-url \
		--custom-compile-command 'make lock' $(if $(UPGRADE),--upgrade) \
		requirements/dev.in --output-file requirements/dev.txt

docs: venv ## write what documentation takes from the sources: roles' variables, compose keys
	@$(BIN)/python tools/write_docs.py

recordings: venv ## rewrite tests/recordings: the units and files that examples and test applications give
	@PYTHONPATH=.collections:src:tools:tests $(BIN)/python -m support.recordings

site: venv ## build the documentation site in _site; fails on a dead link or anchor
	@$(BIN)/python tools/build_site.py

release: venv ## fold changelogs/fragments into the changelog (VERSION=5.1.0: begin that release, and set the version)
	@$(BIN)/python tools/release.py $(VERSION)

archives: venv ## build the collection and the Python package in dist/, and install and try each from its archive
	@tools/archives.sh
