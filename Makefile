# `make help` lists the everyday targets, and `make help-all` all of them.
# `run`, `test` and `lint` need nothing but Go.

GO       ?= go
# VERSION replaces the version in the source.
LDFLAGS  := -s -w $(if $(VERSION),-X main.version=$(VERSION))
FUZZTIME ?= 3600
BENCH    ?= .
ROUNDS   ?= 200
PAUSES   ?= 50
SEED     ?=
MODULES  := . bench test packaging examples
PACKAGES := ./...
E2E      := cd test && POLYLOG_BINARY=$(CURDIR)/bin/polylog $(GO) test -count=1 -vet=off
# The previous release, which upgrades are tested from.
RELEASED ?= 270e2477
# The release before it, from which no upgrade goes node by node.
OLDER    ?= 3c981189
LINTVERSION := v2.15.0
LINTER   := $(CURDIR)/bin/golangci-lint-$(LINTVERSION)
# The linter takes a third less time if it collects garbage less often.
LAZYGC   := GOGC=400 GOMEMLIMIT=4GiB
# So do the tests. With this limit, two packages at a time fit into 4 GB.
TESTGC   := GOGC=400 GOMEMLIMIT=1500MiB
COVERED  := ./internal/store/...,./internal/replica,./internal/state/...
COVERSEEDS ?= 100
SIMARGS  ?= -seeds 25 -safety 5m

# Packages with goroutines of their own, or called from several.
RACED := $(addprefix ./internal/,lib/budget store/... replica cluster/membership cluster/backup cluster/transport broker/... protocol/amqp protocol/rabbit/... protocol/amqp10/... protocol/mqtt/... protocol/stomp protocol/aws/... protocol/sqs protocol/kinesis protocol/dynamodb protocol/redis protocol/amqp/client protocol/kafka protocol/listen bridge/... server)
# The race detector needs cgo. The tag keeps Pebble on the zstd in Go that the product uses.
RACEFLAGS := -race -tags pebblegozstd

# All targets use the same flags, so that they share the build cache. The linker drops debug
# information from the binary and from tests, so the compiler need not write it. Compiler and
# linker collect garbage only near a limit that few packages reach; the programs are unaffected.
BUILDFLAGS := -trimpath -gcflags=all=-dwarf=false '-toolexec=env GOGC=off GOMEMLIMIT=768MiB'
export GOFLAGS     := $(BUILDFLAGS) $(filter-out $(BUILDFLAGS),$(GOFLAGS))
export CGO_ENABLED ?= 0

# Every target whose name is not a path.
.PHONY: $(shell sed -n 's/^\([a-z][a-z0-9-]*\):.*/\1/p' Makefile)

##@ Every day

run: build ## start a server with the defaults
	./bin/polylog serve

demo: build ## a temporary server with a small shop's traffic on all protocols; PORTS=20000 moves it to 20000-20007
	cd examples && $(GO) build -o ../bin/demo ./demo
	@./bin/demo $(if $(PORTS),-ports $(PORTS))

build: ## the one static binary, in bin/
	@test -e bin/polylog || echo "building bin/polylog: the first time this takes minutes"
	$(GO) build -ldflags '$(LDFLAGS)' -o bin/polylog ./cmd/polylog

check: ## lint and test what has changed since main; BASE=HEAD~1 names another commit
	@$(GO) run ./internal/testkit/affected/cmd/polylog-check -base '$(BASE)' $(MODULES)

test: ## every test of the main module; PACKAGES=./internal/store chooses
	$(TESTGC) $(GO) test -vet=off $(PACKAGES)

lint: rules golangci ## the project's own rules, and golangci-lint on all code and its tests

rules: ## the project's own rules alone
	$(GO) test -count=1 -vet=off ./internal/testkit/tidy

golangci: $(LINTER)
	@for module in $(MODULES); do echo "golangci-lint: $$module"; (cd $$module && $(LAZYGC) $(LINTER) run $(PACKAGES)) || exit 1; done

$(LINTER):
	@echo "building golangci-lint $(LINTVERSION): this takes minutes, once"
	GOBIN=$(CURDIR)/bin/lint $(GO) install -ldflags=-s github.com/golangci/golangci-lint/v2/cmd/golangci-lint@$(LINTVERSION)
	@mv bin/lint/golangci-lint $@

# Prints the headlines and the described targets of its input.
DESCRIBE := awk -F ':.*\#\# ' '/^\#\#@ / { printf "\n%s\n", substr($$0, 5) } /^[a-z][a-z0-9-]*:.*\#\# / { printf "  %-18s %s\n", $$1, $$2 }'

help: ## this list
	@sed '/^##@ Also run by CI/,$$d' Makefile | $(DESCRIBE)

help-all: ## also the targets for CI, releases, benchmarks and reports
	@$(DESCRIBE) Makefile

##@ Also run by CI

race: ## the packages with goroutines, under the race detector, with eight processors; needs a C compiler
	GOGC=400 CGO_ENABLED=1 $(GO) test $(RACEFLAGS) -cpu 8 -short -vet=off $(RACED)

# Fills the build cache for `race`. Go does not cache linked tests, so nothing is linked.
race-compile:
	CGO_ENABLED=1 $(GO) list $(RACEFLAGS) -export -test $(RACED) >/dev/null

sim: ## clusters under faults in virtual time; SEED=n replays one, SIMARGS="-for 5m" says how much
	$(GO) run ./internal/testkit/sim/cmd/polylog-sim $(if $(SEED),-seed $(SEED) -trace,$(SIMARGS))

e2e: build ## real client libraries against the real binary, and the manual's examples; needs the programs of .ci/install
	$(E2E) -timeout 20m $(PACKAGES)

LIFECYCLE := $(CURDIR)/bin/lifecycle
lifecycle: lifecycle-test released ## a shop through upgrades, crashes and restores, judged by DuckDB; SEED=2 NODES=3 EVENT=kill FOR=1h choose
	$(GO) build -tags shiftclock -ldflags '$(LDFLAGS)' -o $(LIFECYCLE)/polylog ./cmd/polylog
	@rm -rf $(LIFECYCLE)/_artifacts
	POLYLOG_BINARY=$(LIFECYCLE)/polylog $(LIFECYCLE)/test -test.run TestLifecycle -test.v -test.parallel 2 -test.artifacts -test.outputdir $(LIFECYCLE) \
	  -released $(CURDIR)/bin/polylog-$(RELEASED) -seed $(or $(SEED),1) -nodes '$(NODES)' -event '$(EVENT)' -for $(or $(FOR),0)

# Builds the test, and names the missing programs before the longer builds start.
lifecycle-test:
	cd test && $(GO) test -vet=off -tags lifecycle -c -o $(LIFECYCLE)/test ./lifecycle
	@report=$$($(LIFECYCLE)/test -test.run TestPrograms) || { echo "$$report"; exit 1; }

rolling-upgrade: build released ## a node and a cluster of the previous release go to this build under load, and back
	$(E2E) -v ./cluster -run TestUpgrade -released $(CURDIR)/bin/polylog-$(RELEASED)

failover-cut: build ## clients of every protocol are served while one node stays cut from its peers; needs kcat
	export CI=true; $(E2E) -v ./failover -run TestFailover -proxies

released: bin/polylog-$(RELEASED)

# The binary of a commit.
bin/polylog-%:
	@git cat-file -e $* || { echo "this needs the repository's history: git fetch --unshallow"; exit 1; }
	source=$$(mktemp -d) && trap 'rm -rf "$$source"' EXIT && git archive $* | tar -x -C "$$source" && \
	  $(GO) -C "$$source" build -ldflags '-s -w -X main.version=$*' -o $(CURDIR)/$@ ./cmd/polylog

examples: build ## the programs of examples/, each against a server of its own
	cd examples && POLYLOG_BINARY=$(CURDIR)/bin/polylog $(GO) test -count=1 -vet=off $(PACKAGES)

##@ Before a release

release-check: ## a short run of every kind of check, within two hours; resumes on the same commit; STEPS="sim fuzz" chooses
	@.ci/release-check $(STEPS)

long-check: ## the rest of this group: more seeds, kills, suites and planted bugs, for many hours; resumes and chooses likewise
	@.ci/release-check --long $(STEPS)

COMMITS ?= e10f93a 2fcfbc7 11a9b49f 3c981189 270e2477
released-tests: build ## each released commit's own end-to-end tests against this build; COMMITS=2fcfbc7 and ONLY=kafka/ choose
	cd test && $(GO) run ./released -binary $(CURDIR)/bin/polylog -only '$(ONLY)' $(COMMITS)

older-upgrade: build released bin/polylog-$(OLDER) ## a cluster of the release before the previous one refuses a rolling upgrade, and takes both other ways
	$(E2E) -v ./cluster -run TestOlderRelease -released $(CURDIR)/bin/polylog-$(RELEASED) -older $(CURDIR)/bin/polylog-$(OLDER)

suites: build ## third-party test suites against the binary, compared with test/suites/*.txt; SUITES="kgo java" chooses
	cd test && $(GO) run ./suites -binary $(CURDIR)/bin/polylog $(SUITES)

sql-cases: ## ksqlDB's query validation cases in the folder SQL_SUITE, compared with test/suites/sqlcases/exceptions.txt; CASES="-v avro json#12" chooses and explains
	cd test && $(GO) run ./suites/$(or $(SQL_ON),sqlnode) -suite "$(abspath $(SQL_SUITE))" $(CASES)

registry-pairs: ## third-party pairs of schemas in the folder REGISTRY_SUITE; see internal/record/schema/testdata/suite-exceptions.txt
	@test -d "$(REGISTRY_SUITE)" || { echo "set REGISTRY_SUITE to the folder with json/ and protobuf/" >&2; exit 1; }
	REGISTRY_SUITE=$(abspath $(REGISTRY_SUITE)) $(GO) test -count=1 -v -run TestCompatibilitySuite ./internal/record/schema

oracle: build ## DIALOGUES=300 random AMQP dialogues from SEED=1 on, compared with RabbitMQ: needs Debian's rabbitmq-server
	$(E2E) -timeout 90m ./oracle -run TestRandom -random $(or $(DIALOGUES),300) -seed $(or $(SEED),1)

rabbitmq: build ## management API, definitions, shovels and federation beside RabbitMQ: needs Debian's rabbitmq-server
	$(E2E) -timeout 30m -v ./oracle -run 'TestManagementFields|TestDefinitionsMove|TestShovels|TestFederation' -management -definitions -shovels -federation

debezium: build ## Debezium beside the PostgreSQL source, compared field by field; needs PostgreSQL, java and mvn
	mvn -q -f test/postgres/testdata/pom.xml dependency:copy-dependencies -DincludeScope=runtime -DoutputDirectory=$(CURDIR)/bin/debezium
	cd test && CI=true POLYLOG_BINARY=$(CURDIR)/bin/polylog $(GO) test -count=1 -v ./postgres -run Debezium -debezium $(CURDIR)/bin/debezium

debezium-sink: build ## random migrations through Debezium's JDBC sink and ours, SEEDS of them from SEED; needs PostgreSQL, java and mvn
	mvn -q -f test/postgres/testdata/sink/pom.xml dependency:copy-dependencies -DincludeScope=runtime -DoutputDirectory=$(CURDIR)/bin/debezium-sink
	export CI=true; $(E2E) -timeout 30m -v ./postgres -run BesideTheirSink -seed $(or $(SEED),1) -seeds $(or $(SEEDS),12) -debezium-sink $(CURDIR)/bin/debezium-sink

migrations: build ## random changes and migrations through the PostgreSQL source and sink, SEEDS of them from SEED; needs PostgreSQL, and version 18 in POSTGRES_18_BIN
	export CI=true; $(E2E) -timeout 60m -v ./postgres -run RandomMigrations -seed $(or $(SEED),1) -seeds $(or $(SEEDS),200)

captured: build ## captured and computed tables equal PostgreSQL through kills, restores and failovers, SEEDS=50 from SEED; needs PostgreSQL
	export CI=true; $(E2E) -timeout 90m -parallel 4 ./captured -run TestTablesEqualPostgreSQL -seed $(or $(SEED),1) -seeds $(or $(SEEDS),50)

postgres-answers: ## generated queries with the semantics postgres give PostgreSQL's answers, 144 for each of SEEDS=16 from SEED; needs PostgreSQL
	cd test && CI=true $(GO) test -count=1 -vet=off -timeout 90m -v ./captured -run TestAnswersEqualPostgreSQL -seed $(or $(SEED),1) -oracle-seeds $(or $(SEEDS),16)

postgres-answers-planted: ## shows that `postgres-answers` catches an emptied sum that is 0, and a NOT IN that finds NULL
	cd test && CI=true $(GO) test -count=1 -vet=off -tags envfault -v ./captured -run TestPlantedDifferences

captured-planted: ## shows that `captured` catches skipped tombstones, a snapshot that ends early, a lost large value and an unchecked catalog
	$(GO) build -tags envfault -ldflags '$(LDFLAGS)' -o bin/captured/polylog ./cmd/polylog
	cd test && CI=true POLYLOG_BINARY=$(CURDIR)/bin/captured/polylog $(GO) test -count=1 -vet=off -tags envfault -timeout 60m -v ./captured -run TestPlantedBugs

KAFKA_JARS ?= $(CURDIR)/bin/kafka-jars
move-from-kafka: build $(KAFKA_JARS) ## the guide of that name against Apache Kafka, with Java clients: needs a JDK and Maven
	$(E2E) -v ./mirror -run TestMoveFromKafka -kafka $(abspath $(KAFKA_JARS))

racks: build $(KAFKA_JARS) ## fetching from followers, also with Java's consumers, and its planted bugs: needs a JDK, Maven and kcat
	export CI=true; $(E2E) -v ./cluster -run TestConsumersReadInTheirRack -kafka $(abspath $(KAFKA_JARS))
	$(GO) test -count=1 -vet=off -tags planted -v -run TestPlanted ./internal/protocol/kafka ./internal/cluster/membership

refusal-order: build $(KAFKA_JARS) ## a refusal ends while batches are in flight, with librdkafka, Java and franz-go: needs root, a JDK, Maven and kcat
	export CI=true; $(E2E) -v ./cluster -run TestRefusalKeepsOrder -kafka $(abspath $(KAFKA_JARS))

$(CURDIR)/bin/kafka-jars:
	mvn -q -B -f test/mirror/testdata/pom.xml dependency:copy-dependencies -DincludeScope=runtime -DoutputDirectory=$@.part && mv $@.part $@

test-gateway: ## the tests of Redis, SQS, Kinesis, DynamoDB, SQL, the registry and the operator's tools at a gateway, but for three that need local data or no peers
	POLYLOG_TEST_GATEWAY=1 $(GO) test -vet=off -skip 'TestCostDoesNotGrowWithTheTable|TestShowQueriesWarnsOfNodesThatDoNotAnswer' \
		./internal/sql $(addprefix ./internal/protocol/,redis sqs kinesis dynamodb)
	POLYLOG_TEST_GATEWAY=1 $(GO) test -vet=off -skip 'TestObjectStorage' ./internal/web/registry ./internal/testkit/opstest

e2e-gateway: build ## real clients of every protocol, the console and the command line at a gateway
	cd test && POLYLOG_TEST_GATEWAY=1 POLYLOG_BINARY=$(CURDIR)/bin/polylog $(GO) test -count=1 ./kafka ./amqp ./aws ./redis ./sql ./mapping ./console

crash: build ## kill -9 under load, ROUNDS times, and SIGSTOP, PAUSES times
	$(E2E) -timeout 90m -v ./crash -rounds $(ROUNDS) -pauses $(PAUSES)

stops: build ## three nodes get SIGTERM together, STOPS=300 times
	$(E2E) -timeout 60m -v -parallel 4 ./cluster -run TestNodesStopTogether -stops $(or $(STOPS),300)

sql-crash: build ## kill -9 while SQL queries run, ROUNDS times on one node and on three
	$(E2E) -timeout 90m -v ./cluster -run TestSQLSurvivesKills -sql-kills $(ROUNDS)

redis-crash: build ## kill -9 during Redis transactions, ROUNDS times on one node and on three
	$(E2E) -timeout 90m -v ./crash -run TestRedisTransactionsSurviveKills -rounds $(ROUNDS)
	$(E2E) -timeout 90m -v ./cluster -run TestRedisTransactionsSurviveKills -redis-kills $(ROUNDS)

session-crash: build ## kill -9 under AMQP 1.0 and MQTT clients, KILLS=20 times on three nodes
	$(E2E) -timeout 60m -v ./cluster -run 'Test(AMQP10|MQTT)SurvivesKills|TestMQTTStoresQoS2Once' -amqp10-kills $(or $(KILLS),20) -mqtt-kills $(or $(KILLS),20)

sql-state: build ## a query with STATE_MIB=1024 of state: a failover on three nodes, and a tenth of that as sql.memory
	$(E2E) -timeout 90m -v ./cluster -run TestSQLState -sql-state $(or $(STATE_MIB),1024)

postgres-crash: build ## PostgreSQL to a topic and back with 20 kills, the same on three nodes, and a transaction of 1 GB; needs PostgreSQL
	cd test && CI=true POLYLOG_BINARY=$(CURDIR)/bin/polylog $(GO) test -count=1 -timeout 30m -v -parallel 1 ./postgres -run 'Kills|Large' -kills 20 -cluster-faults 8 -large 1024

EMULATORS := $(CURDIR)/bin/emulators
clouds: build ## tiers, and a cluster's backup and restore, in emulators of Azure's and Google's buckets; needs Node.js 20 and npm
	npm install --prefix $(EMULATORS) --no-audit --no-fund --ignore-scripts --loglevel=error azurite@3.37.0
	GOBIN=$(EMULATORS) $(GO) install github.com/fsouza/fake-gcs-server@v1.56.1
	$(E2E) -v ./tiers -run 'TestAzurite|TestFakeGCS' -azurite $(EMULATORS)/node_modules/.bin/azurite-blob -fake-gcs $(EMULATORS)/fake-gcs-server

mirror-clusters: build ## mirror a cluster whose nodes are killed in turn into one with four nodes and a gateway
	$(E2E) ./mirror -run TestClusters -clusters

scale: build ## real processes under all protocols: three nodes become nine and three again, and one of six is lost; recovery, restore and a paced move
	$(E2E) -timeout 30m -v ./cluster -run 'TestScalesUpAndDown|TestRepairsALostNode|TestRepairsAFullNode|TestRecoversFromAFullDisk|TestMoveRate|TestRecoversShards|TestBackupOfSpreadShards' -scale

chaos: build ## three nodes in network namespaces under faults, for FOR=10m from SEED=1: needs root, iproute2, nftables, e2fsprogs
	$(E2E) -timeout 0 -v ./cluster -run TestChaos -chaos $(or $(FOR),10m) -seed $(or $(SEED),1)

FAILOVER := $(CURDIR)/bin/failover
failover: build $(KAFKA_JARS) ## how long clients wait while one node stays sick; FAULT=cut,loss SICK=leader CLIENTS=sqs,java choose: needs what chaos needs, a JDK, Maven and kcat
	javac -proc:none -cp '$(abspath $(KAFKA_JARS))/*' -d $(FAILOVER)/classes test/failover/testdata/NumberedRecords.java
	export CI=true; $(E2E) -timeout 0 -v ./failover -run TestFailover -lab $(FAILOVER)/$$(date +%F-%H%M%S) \
	  -fault '$(FAULT)' -sick '$(SICK)' -clients '$(CLIENTS)' -java '$(FAILOVER)/classes:$(abspath $(KAFKA_JARS))/*'

sim-large: ## 100 simulated nodes with 256 shards lose a rack, repair it and take ten new nodes
	$(GO) run ./internal/testkit/sim/cmd/polylog-sim -scenario hundred-nodes

sim-planted: ## plants one bug after the other and shows that the simulator catches it; BUG=drop-tail chooses
	$(GO) run -tags planted ./internal/testkit/sim/cmd/polylog-sim -planted $(if $(BUG),-bug $(BUG))

lifecycle-planted: lifecycle-test ## shows that `lifecycle` catches a dropped row, a doubled row and a health check that stays ok
	$(GO) build -tags shiftclock,envfault -ldflags '$(LDFLAGS)' -o $(LIFECYCLE)/polylog-planted ./cmd/polylog
	POLYLOG_BINARY=$(LIFECYCLE)/polylog-planted $(LIFECYCLE)/test -test.run TestPlantedBugs -test.v -test.parallel 3

fuzz: ## every fuzz target, FUZZTIME seconds all together; ONLY=regexp chooses among "FOLDER NAME"
	@FUZZTIME=$(FUZZTIME) ONLY='$(ONLY)' .ci/fuzz

bench-test: ## the tests of the benchmarks' own code
	cd bench && $(GO) test -vet=off $(PACKAGES)

platforms: ## the README's examples, kill -9 and the store's tests on Windows, on arm64 and with the portable code; ON=windows chooses: needs wine, MinGW and qemu-user
	test/platforms/run $(or $(ON),windows arm64 portable)

type-check: ## all code and tests of the main module compile for macOS and Windows
	for system in darwin/arm64 windows/amd64; do GOOS=$${system%/*} GOARCH=$${system#*/} $(GO) list -export -test ./... >/dev/null || exit 1; done

laptop: ## `make test` with the portable code, eight processors, slow syncs, a nearly full disk and stalls: needs root and strace
	test/platforms/laptop $(PACKAGES)

NODE := $(CURDIR)/bin/kubernetes
kubernetes: released ## the release's image and chart on a real, contained node, through upgrades and faults: needs root, cgroup v1, micromamba, jq
	packaging/release 0.0.0-test linux/amd64
	test/kubernetes/prepare $(NODE) $(RELEASED) dist/polylog_0.0.0-test_linux_amd64.image.tar
	$(E2E) -timeout 45m -v ./kubernetes -folder $(NODE) -chart $(CURDIR)/dist/polylog-0.0.0-test.tgz

packages: ## build this machine's packages, and install them into empty systems; needs root, debootstrap, rpm
	packaging/release linux/$$($(GO) env GOARCH)
	packaging/check

##@ Benchmarks

bench: ## Go benchmarks; BENCH=regexp chooses
	$(GO) test -run '^$$' -bench '$(BENCH)' -benchmem ./internal/...

bench-kafka: ## compare Polylog with Apache Kafka; ARGS="-only REGEXP ..."
	cd bench && $(GO) run ./cmd/bench-kafka $(ARGS)

bench-groups: ## compare joining a consumer group of 1,000 members with Apache Kafka
	cd bench && $(GO) run ./cmd/bench-groups $(ARGS)

bench-share: ## compare share groups with Apache Kafka; ARGS="-only REGEXP ..."
	cd bench && $(GO) run ./cmd/bench-share $(ARGS)

bench-sql: ## compare streaming SQL with Kafka Streams and Flink on Nexmark; ARGS="-group stateless ..."
	cd bench && $(GO) run ./cmd/bench-sql $(ARGS)

bench-mirror: ## compare a mirror with MirrorMaker 2, with and without 50 ms of delay; ARGS="-only REGEXP ..."
	cd bench && $(GO) run ./cmd/bench-mirror $(ARGS)

bench-connect: ## compare the PostgreSQL source with Debezium on Kafka Connect; needs PostgreSQL, java and mvn
	cd bench && $(GO) run ./cmd/bench-connect $(ARGS)

bench-security: ## measure the cost of SCRAM and TLS for Kafka clients
	cd bench && $(GO) run ./cmd/bench-security $(ARGS)

bench-overview: ## draw the manual's plot from bench/results
	cd bench && $(GO) run ./cmd/bench-overview

bench-scrub: ## measure the scrubber's cost for a producer; fails unless it is clearly below 3 %
	cd test && $(GO) test ./cluster -v -run '^$$' -bench ScrubCost -benchtime 1x -timeout 30m

bench-amqp: ## compare Polylog with RabbitMQ; ARGS="-only REGEXP ..."
	cd bench && $(GO) run ./cmd/bench-amqp $(ARGS)

bench-mqtt: ## compare MQTT with RabbitMQ's plugin and Mosquitto; ARGS="-only REGEXP ..."
	cd bench && $(GO) run ./cmd/bench-mqtt $(ARGS)

bench-aws: ## compare Polylog with other SQS and Kinesis servers; ARGS="-service sqs ..."
	cd bench && $(GO) run ./cmd/bench-aws $(ARGS)

bench-tiers: ## measure object storage: producing, cold reads, an outage, a restore; needs root; ARGS="-group reading ..."
	cd bench && $(GO) run ./cmd/bench-tiers $(ARGS)

bench-monitoring: build ## measure the cost of console and metrics with 10,000 topics and queues; takes two minutes
	$(E2E) ./monitoring -run Scale -scale $(CURDIR)/bench/results/monitoring.md

bench-redis: ## compare streams with Redis; ARGS="-only REGEXP ..."
	cd bench && $(GO) run ./cmd/bench-redis $(ARGS)

bench-cluster: ## compare three nodes with three Kafka brokers; measure losing and adding nodes; ARGS="-only REGEXP ..."
	cd bench && $(GO) run ./cmd/bench-cluster $(ARGS)

bench-production: ## measure a cloud disk, three nodes, TLS, logins and signatures; needs root; ARGS="-group disk ..."
	cd bench && $(GO) run ./cmd/bench-production $(ARGS)

bench-disk: ## keep a modelled cloud disk mounted until Ctrl-C; needs root; ARGS=/absolute/folder
	cd bench && $(GO) run ./cmd/bench-disk $(ARGS)

##@ Reports and pictures

cover: ## lines of store, replica and state that tests and simulator run together; bin/cover.txt has each
	@rm -rf bin/cover && mkdir -p bin/cover
	$(GO) test -short -count=1 -coverpkg=$(COVERED) ./internal/store/... ./internal/replica ./internal/state/... ./internal/testkit/brokertest \
	  -args -test.gocoverdir=$(CURDIR)/bin/cover >bin/cover/log || { cat bin/cover/log; exit 1; }
	$(GO) build -cover -coverpkg=$(COVERED) -o bin/polylog-sim ./internal/testkit/sim/cmd/polylog-sim
	GOCOVERDIR=$(CURDIR)/bin/cover ./bin/polylog-sim -seeds $(COVERSEEDS)
	@$(GO) tool covdata textfmt -i=bin/cover -o bin/cover.txt
	@$(GO) tool covdata percent -i=bin/cover

site: build ## the manual as a static web site, in bin/site
	rm -rf bin/site
	./bin/polylog manual --site bin/site

screenshot: build ## retakes the README's picture of the console; needs Chromium
	cd test && POLYLOG_BINARY=$(CURDIR)/bin/polylog README_SCREENSHOT=$(CURDIR)/docs/images/console.png $(GO) test -count=1 -v ./console -run TestScreenshot
