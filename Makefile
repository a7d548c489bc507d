# SPDX-License-Identifier: Apache-2.0
# The commands of this tree. Each is a script in tools/. `make help` lists them.

.PHONY: help run run-cluster check test test-ci test-release test-all test-long test-cluster simulate coverage mutate bench bench-cluster bench-listing deb fuzz format lint tidy check-deps clean
.DEFAULT_GOAL := help

# tools/run-tests installs what its suites need beyond these.
RUN_TESTS = tools/install-packages build speed cassandra test && exec tools/run-tests

help: ## list the commands
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "make %-13s %s\n", $$1, $$2 }' Makefile

run: ## install what is missing, build, and start a server with a demo user and a message
	@tools/install-packages build speed && exec tools/run-demo

run-cluster: ## install what is missing, build, and start two Cassandra datacenters and two servers on this machine
	@tools/install-packages build speed cassandra test && tools/build --cassandra=quick release posthouse && exec tools/run-cluster

check: ## before each commit: the format and source checks, lint, and the tests that cover the uncommitted change
	@$(RUN_TESTS) --check $(ARGS)

test: ## install what is missing, build, and test both engines (ARGS="--only cli": one suite; ARGS=--list: the suites)
	@$(RUN_TESTS) $(ARGS)

test-ci: ## the tier after `make test`: linters, AddressSanitizer, and real mail servers and clients, which it installs
	@$(RUN_TESTS) --tier ci $(ARGS)

test-release: ## what must pass on the commit of a release: every suite, the sanitizers and packaging (ARGS=--resume: continue on the same tree)
	@$(RUN_TESTS) --tier release $(ARGS)

test-all: ## every test at full length, as a search for faults that takes many hours (ARGS="--only fuzz": one suite; ARGS=--resume: only what has not passed yet)
	@$(RUN_TESTS) --tier all $(ARGS)

test-long: ## the long tests: hundreds of kills, every fault of a loop, an old keyspace of 10,000 messages, twelve minutes of IMAP sessions against a model, the installation from source, a current SQLite (needs micromamba)
	@$(RUN_TESTS) --quick --long --only faults --only wire --only outbound --only cassandra --only james --only sqlite --only packaging $(ARGS)

test-cluster: ## the cluster tests, including the long ones, on two datacenters of three Cassandra nodes each
	@$(RUN_TESTS) --quick --long --only contract --only cluster $(ARGS)

simulate: ## search for faults in a simulated cluster for a minute (ARGS="--seconds 600", "--seed 7", "--help")
	@tools/install-packages build speed cassandra test && exec tools/simulate $(ARGS)

coverage: ## run the tests of `make test` and `make test-ci`, and report the lines and branches that they reach (ARGS=--help)
	@tools/install-packages build speed cassandra test fuzz && exec tools/coverage $(ARGS)

mutate: ## change conditions in the code that protects mail, one at a time, and report which changes the tests catch (ARGS=--help)
	@tools/install-packages build speed cassandra test fuzz && exec tools/mutate $(ARGS)

bench: ## compare a release build with Dovecot, Cyrus and Postfix (ARGS="--quick", "--without-peers", "--million")
	@tools/install-packages build speed bench && exec tools/run-bench $(ARGS)

bench-cluster: ## measure on two datacenters of Apache Cassandra, with and without lightweight transactions (ARGS=--short)
	@tools/install-packages build speed cassandra test bench && exec bench/cluster $(ARGS)

bench-listing: ## measure listings of old rows and of new ones, on Cassandra and on SQLite (ARGS="--rounds 3")
	@tools/install-packages build speed cassandra test bench && exec bench/listing $(ARGS)

deb: ## build the Debian package into build/deb and check it with lintian
	@tools/install-packages build cassandra deb && exec tools/build-deb

fuzz: ## fuzz every parser for a minute each (ARGS="--seconds 600 --only NAME" for more)
	@tools/install-packages build speed test fuzz && exec tools/run-fuzz $(ARGS)

format: ## format the C sources with clang-format
	@tools/install-packages lint && exec tools/check-format --fix

lint: ## run the linters on every file that is not in tools/lint-exempt.txt (ARGS="FILE..." for other files)
	@tools/install-packages build speed cassandra test lint && exec tools/lint $(ARGS)

tidy: ## run clang-tidy on all shipped C sources, including the exempt ones
	@tools/lint $$(find src bench -name '*.[ch]' ! -name 'fuzz_*' ! -name '*_test.c' | sort)

check-deps: ## list the missing Debian packages
	@tools/install-packages --check build cassandra test lint peers fuzz deb && echo "Nothing is missing."

clean: ## remove the build output (keeps the demo's data)
	@rm -rf build
