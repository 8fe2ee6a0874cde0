# Targets for developers: tests, checks, fuzzing, a node to try.

PYTHON := /usr/bin/python3

# The simulated machine is a backend of the layer io that only tests link.
machine      := $(B)/libmachine.a
machine_objs := $(patsubst tests/%.c,$(B)/%.o,$(wildcard tests/machine/*.c))
libs         := $(machine) $(LAYERS:%=$(B)/lib%.a)
$(machine_objs): $(B)/%.o: tests/%.c $(B)/flags $(B)/inc/io/.ok
	@mkdir -p $(@D)
	$(Q)$(COMPILE) $(FLAGS) -I$(B)/inc/io -Itests -MMD -MP -c $< -o $@
$(machine): $(machine_objs)
	@rm -f $@; $(AR) rcs $@ $^

# tests/unit/LAYER/x_test.c is one program, which sees what its layer sees.
unit_libs = $(if $(filter io,$1 $(call need,$1)),$(machine)) $(call link,$1)
define unit_tests
tests_$(1) := $$(patsubst tests/unit/%.c,$(B)/tests/%,$$(wildcard tests/unit/$(1)/*_test.c))
$$(tests_$(1):=.o): $(B)/tests/%.o: tests/unit/%.c $(B)/flags $(B)/inc/$(1)/.ok
	@mkdir -p $$(@D)
	$$(Q)$$(COMPILE) $$(FLAGS) -Og -g1 -I$(B)/inc/$(1) $(api_$(1)) -Itests/unit -Itests -MMD -MP -c $$< -o $$@
$$(tests_$(1)): %: %.o $(call unit_libs,$(1))
	$$(Q)$$(CC) $$(FLAGS) $$(filter %.o %.a,$$^) $$(LDFLAGS) $$(LDLIBS) -o $$@
UNIT_TESTS += $$(tests_$(1))
endef
$(foreach l,$(LAYERS),$(eval $(call unit_tests,$(l))))
-include $(machine_objs:.o=.d) $(wildcard $(B)/tests/*/*.d)

# Test programs are many, and lld, where there is one, links each in a fraction of the time.
# But it takes more objects from the archives, and read_your_writes_test replaces some of their functions.
with_lld := -fuse-ld=lld -Wl,--threads=1,-O0,--build-id=none
ifneq ($(if $(CROSS),,$(shell command -v ld.lld)),)
$(B)/tests/% $(B)/sim/% $(B)/mutants/% $(B)/fuzz/%: \
  override LDFLAGS += $(if $(filter %/read_your_writes_test,$@),,$(with_lld))
endif

.PHONY: run test soak check precommit unit unit-build purity lint lint-files docs format fuzz fuzz-build fuzz-run

# ── a cluster to try ────────────────────────────────────────────────────────────────────────────
NODES ?= 3
run:                               ## install what is missing, build, start three nodes on ports 7001 ... (NODES=1: one)
	@tools/deps.sh build
	@$(MAKE) --no-print-directory $(parallel) all
ifeq ($(NODES),1)
	@echo "minidb starts on port 7001, data in ./data/node1; Ctrl-C stops it."
	@echo "Talk to it:  build/minidb-cli   or   redis-cli -p 7001"
	@$(if $(filter --metrics-port%,$(ARGS)),,echo "Its status page:  http://127.0.0.1:9701/")
	@exec build/minidb --port 7001 --metrics-port 9701 --data-dir ./data/node1 $(ARGS)
else
	@exec tools/cluster.sh $(NODES) $(ARGS)
endif

# ── tests ───────────────────────────────────────────────────────────────────────────────────────
# tests/runner/plan.py says what each of these runs.  ONLY="unit e2e" chooses stages.
run_tests = $(PYTHON) tests/run.py $1 --stages $(ONLY) --tests $(T)
deps_done := build/deps-done# looking for them takes longer than most single tests
test:                              ## install what is missing, build, and run the first tier of tests (T="test_pubsub sim/disk": only those tests or folders)
	@$(if $(T),[ $(deps_done) -nt tools/deps.sh ] && [ $(deps_done) -nt tests/e2e/package-lock.json ] ||) \
	  { tools/deps.sh test && touch $(deps_done); }
	@$(call run_tests,test)
test-rest:                         ## the second tier: sanitizers, fuzzers, mutants, linters, earlier releases, the other suites
	@tools/deps.sh test-all
	@$(call run_tests,rest)
test-all:                          ## both tiers (ONLY="lint asan": those stages)
	@tools/deps.sh test-all
	@$(call run_tests,all)
retest:                            ## repeat the tests that have failed
	@$(PYTHON) tests/run.py failed
soak:                              ## both tiers with more seeds and sanitizers, on the build of `make pgo`: before a release
	@tools/deps.sh test-all
	@SOAK=1 $(call run_tests,all)
check:                             ## unit tests, tables of commands and a few simulated lives; needs only Python
	@tools/deps.sh check
	@$(call run_tests,check)
precommit:                         ## the same with warnings as errors, and the linters: between commits
	@tools/deps.sh test-all
	@$(call run_tests,precommit)
.PHONY: test-rest test-all retest test-arm64 test-containers
test-containers:                   ## build the image, and run the Helm chart (root; helm and Kubernetes's programs on the PATH)
	@tools/deps.sh containers
	@$(PYTHON) tests/run.py containers
test-arm64:                        ## under qemu-user: unit tests, tables of commands, a cluster of both architectures
	@tools/deps.sh test-all && tools/deps.sh arm64
	@$(PYTHON) tests/run.py arm64 --stages $(ONLY)

# A program for arm64 runs by a script of its name in emulated/, with pages of 64 KiB.  The processor
# is that of Graviton2 and Altra: qemu's default signs return addresses, which it does slowly.
# The longest random tests run a tenth of their rounds there (test_rounds).
$(B)/emulated/%: $(B)/% tests/tests.mk
	@mkdir -p $(@D)
	@printf '#!/bin/sh\nexec qemu-$(CPU) -cpu neoverse-n1 -p 65536 -L /usr/$(MULTIARCH) -E TEST_ROUNDS_PERCENT=10 -E LD_LIBRARY_PATH=%q %q "$$@"\n' \
	  "$$PWD/$(FOREIGN)/lib/$(MULTIARCH)" "$$PWD/$<" >$@ && chmod +x $@
ifneq ($(CROSS),)
UNIT_TESTS := $(UNIT_TESTS:$(B)/%=$(B)/emulated/%)
endif
unit-build: $(UNIT_TESTS)          ## build the unit tests (VARIANT=release|debug|asan|tsan)
unit: $(UNIT_TESTS)                ## run the unit tests
	@fail=0; for t in $(UNIT_TESTS); do $$t || fail=1; done; exit $$fail

# Pure layers may reference no libc symbol beyond these (no clock, no I/O, no heap, no rand).  The
# judge of histories is allowed the heap.
PURE    := cluster sharding merkle chaos judge
HEAP_OK := mem_alloc|mem_zalloc|mem_realloc|mem_free|qsort|memmem
LIBC_OK := memchr|memcpy|memmove|memset|memcmp|strlen|abort|panic_fail|__stack_chk_fail|__memcpy_chk|__memmove_chk|__memset_chk
LIBC_OK := $(LIBC_OK)|__divti3|__udivti3# the compiler divides 128-bit numbers with these
purity: direction                  ## prove that the pure layers are pure, and that calls go one way
	@nm --defined-only $(patsubst %,$(B)/lib%.a,$(PURE)) $(filter-out %/mem.o %/buffer.o %/hmac.o %/sha256.o,$(objs_base)) \
	  | awk 'NF==3{print $$3}' | sort -u > $(B)/have; \
	for l in $(PURE); do \
	  nm -u $(B)/lib$$l.a | awk '/ U /{print $$2}' | sort -u > $(B)/$$l.want; \
	  ok='$(LIBC_OK)'; [ $$l != judge ] || ok+='|$(HEAP_OK)'; \
	  if comm -23 $(B)/$$l.want $(B)/have | grep -vxE "$$ok" | sed "s/^/impure symbol in $$l: /" | grep .; then exit 1; fi; \
	done; echo "pure: $(PURE)"

# Include paths do not see a function that is declared in the header of a lower layer; this does.
# `calls` prints who uses a symbol of whom, and tsort fails on a circle.
calls = nm -Ag $1 | awk '{split($$1,f,":")} $$2=="U"{uses[f[1]" "$$3]} $$2!="U"{home[$$3]=f[1]} \
  END{for(u in uses){split(u,p," "); if(p[2] in home) print p[1],home[p[2]]}}'
# Planning may call only these questions, which change nothing.
PLAN_OK := command_effect|command_key_run|hash_slot|forward_holds|forward_may_keep_pop|locks_hold
PLAN_OK := $(PLAN_OK)|families_place|local_reads_precede|log_ahead_holds|raft_lease_until_ms|request_level
PLAN_OK := $(PLAN_OK)|seen_has_quorum_reads|seen_may_read|shard_lacks_partition|txns_may_scan_keys
.PHONY: direction
direction: $(LAYERS:%=$(B)/lib%.a)
	@! $(call calls,$^) | sed -E 's|$(B)/lib(\w+)\.a|\1|g; s/ /:/' | sort -u \
	  | grep -vxF $(foreach l,$(LAYERS),$(addprefix -e$l:,$l $(call need,$l))) | sed 's/:/ may not call /' | grep .
	@$(PYTHON) tools/order.py $(B) src/services $(SERVICES)
	@$(PYTHON) tools/order.py $(B) src/control $(CONTROL)
	@$(PYTHON) tools/order.py $(B) src/$(lastword $(dir_coordinator)) launch commit queue run
	@$(call calls,$(objs_remote) $(objs_route) $(objs_leader) $(objs_participant)) | sort -u | tsort >/dev/null
	@! nm -u $(B)/src/request/route/plan.o | awk '/ U /{print $$2}' | grep -vxE '$(PLAN_OK)|$(LIBC_OK)' \
	  | sed 's/^/not a listed question in plan.c: /' | grep .

# ── style ───────────────────────────────────────────────────────────────────────────────────────
files   = $(wildcard $(shell git ls-files --cached --others --exclude-standard $1))
C_FILES = $(call files,'*.c' '*.h')
# The table of options is compared with the program's, where there is one: not with yesterday's.
lint: $(wildcard build/minidb)     ## check format and style (CHANGED=1: run the slow linters only on what is not committed)
	@clang-format-22 --dry-run -Werror $(C_FILES)
	@$(PYTHON) tools/tidy.py
	@$(PYTHON) tests/mutants/patches.py
	@$(PYTHON) tools/docs.py --check
	@$(MAKE) --no-print-directory $(if $(CHANGED),LINT_SINCE=HEAD LINT_TURN=) lint-files

docs: build/minidb                 ## write the pages that are made from tables: commands, events, options
	@$(PYTHON) tools/docs.py

# clang-tidy takes seconds a file: one that it found clean is looked at again when it, or a header of
# it, has changed.  LINT_SINCE=commit leaves out the C files that are as they were then.
# LINT_TURN=number keeps every eighth of those, since a changed header can cause a finding in them.
ifneq ($(filter lint-files,$(MAKECMDGOALS)),)
lint_changed := $(if $(LINT_SINCE),$(shell git diff --name-only $(LINT_SINCE) -- && git ls-files -o --exclude-standard || echo %),%)
lint_turn := $(if $(LINT_TURN),$(shell git ls-files '*.c' | awk 'NR % 8 == $(LINT_TURN) % 8'))
linted   = $(filter $(if $(CHANGED),$(lint_changed),%),$(call files,$1))
LINT_C  := $(patsubst %,build/lint/%.clean,$(filter $(lint_changed) $(lint_turn),$(call files,'*.c')))
LINT_PY := $(call linted,'*.py')
# Of tests/, only the modules that the benchmarks import have types.
LINT_TYPED := $(sort $(filter-out tests/%,$(LINT_PY)) $(filter $(patsubst %,tests/e2e/%.py,logs resp server_process),$(LINT_PY)))
LINT_SH := $(call linted,'*.sh' .ci/run 'dist/debian/*.post*' 'dist/debian/*.pre*')
LINT_JS := $(call linted,'*.mjs')
LINT_GO := $(if $(shell command -v gofmt),$(call linted,'*.go'))
endif
lint-files: $(LINT_C) build/lint/page.js
	@$(if $(LINT_PY),flake8 --max-line-length 100 $(LINT_PY))
	@$(if $(LINT_TYPED),MYPYPATH=bench:tests/e2e mypy --no-error-summary --cache-dir build/lint/mypy \
	  --strict --follow-imports silent $(LINT_TYPED))
	@$(if $(LINT_SH),shellcheck $(LINT_SH))
	@$(if $(LINT_GO),! gofmt -d $(LINT_GO) | grep .)
	@build/node/node_modules/.bin/oxlint --deny-warnings --no-ignore $(LINT_JS) build/lint/page.js
# The script of the status page, on the lines that it has there.
build/lint/page.js: src/node/page.html
	@mkdir -p $(@D); sed -n '/^<script>/,/^<\/script>/!s/.*//; s/^<\/\?script>//; p' $< >$@
LINT_FLAGS := -std=gnu23 -D_GNU_SOURCE $(LIB_CFLAGS) -Iinclude -Isrc -Itests/unit -Itests/sim -Itests
# The analyzer follows paths in full depth for what is about to be committed, and in a soak.
LINT_DEPTH := $(if $(CHANGED)$(SOAK),,-Xclang -analyzer-config -Xclang max-nodes=4000)
$(LINT_C): build/lint/%.clean: % .clang-tidy
	@mkdir -p $(@D)
	@clang-tidy-22 --quiet $< -- $(LINT_FLAGS) $(LINT_DEPTH) -Wp,-dependency-file,$@.d,-MT,$@,-MP \
	  2>$@.err || { cat $@.err; rm -f $@; exit 1; }
	@sed -i '1,2s| /.*/$<||' $@.d # the only absolute path: the tree may move
	@touch $@
-include $(LINT_C:=.d)
format:                            ## format every file in place
	@clang-format-22 -i $(C_FILES)

# ── fuzzing ─────────────────────────────────────────────────────────────────────────────────────
# tests/fuzz/fuzz_x.c is one program; seeds lie in tests/fuzz/corpus/x, finds go to build/.
# For a time they look for something new; with FUZZ_RUNS=n they try the same n inputs each time.
# (Not with what they see compared: addresses are among that, which differ from run to run.)
FUZZ_SECONDS ?= 60
FUZZ_RUNS    ?=
fuzz_until   := $(if $(FUZZ_RUNS),-seed=1 -use_cmp=0 -reload=0 -runs=$(FUZZ_RUNS) -timeout=120,-max_total_time=$(FUZZ_SECONDS) -timeout=10)
ifeq ($(VARIANT),fuzz)
FLAGS += $(if $(FUZZ_RUNS),-fno-sanitize-coverage=trace-cmp -fsanitize-address-outline-instrumentation)
endif
FUZZERS := $(patsubst tests/fuzz/%.c,$(B)/fuzz/%,$(wildcard tests/fuzz/fuzz_*.c))
$(FUZZERS:=.o): $(B)/%.o: tests/%.c $(B)/flags
	@mkdir -p $(@D)
	$(Q)$(COMPILE) $(FLAGS) -Iinclude -Isrc -Itests -MMD -MP -c $< -o $@
$(FUZZERS): %: %.o $(libs)
	$(Q)$(CC) $(FLAGS) -fsanitize=fuzzer $(filter %.o %.a,$^) $(LDFLAGS) $(LDLIBS) -o $@
fuzz-build: $(FUZZERS)
fuzz-run: $(FUZZERS)
	@$(if $(FUZZ_RUNS),rm -rf $(B)/fuzz/same)
	@for f in $(FUZZERS); do \
	  name=$${f##*/fuzz_}; new=$(B)/fuzz/$(if $(FUZZ_RUNS),same,corpus)/$$name; \
	  seeds=tests/fuzz/corpus/$$name; [ -d $$seeds ] || seeds=; mkdir -p $$new; \
	  echo "fuzzing $$name"; \
	  $$f $(fuzz_until) -rss_limit_mb=2048 -max_len=65536 -verbosity=0 \
	      -artifact_prefix=$(B)/fuzz/$$name- $$new $$seeds || exit 1; \
	done
fuzz:                              ## a minute of fuzzing for each tests/fuzz/fuzz_*.c (FUZZ_SECONDS=n)
	@$(MAKE) --no-print-directory VARIANT=fuzz CC=clang -j$(JOBS) fuzz-build
	@$(MAKE) --no-print-directory VARIANT=fuzz CC=clang fuzz-run

-include $(FUZZERS:=.d)

# ── simulation ──────────────────────────────────────────────────────────────────────────────────
# tests/sim/x_sim.c is one program: whole nodes on the simulated machine, `x_sim FIRST_SEED COUNT`;
# SUBJECT/x_test.c is a program of scripted scenes; all other files there are their parts.
SEED  ?= 1
SEEDS ?= 1000
SIMS  := $(patsubst tests/sim/%.c,$(B)/sim/%,$(wildcard tests/sim/*_sim.c))
SIM_TESTS := $(patsubst tests/sim/%.c,$(B)/sim/%,$(wildcard tests/sim/*_test.c tests/sim/*/*_test.c))
sim_parts := $(patsubst tests/sim/%.c,$(B)/sim/%.o,\
             $(filter-out %_sim.c %_test.c,$(wildcard tests/sim/*.c tests/sim/*/*.c)))
$(sim_parts) $(SIMS:=.o) $(SIM_TESTS:=.o): $(B)/sim/%.o: tests/sim/%.c $(B)/flags
	@mkdir -p $(@D)
	$(Q)$(COMPILE) $(FLAGS) -Isrc -Itests/sim -Itests -MMD -MP -c $< -o $@
# What all sanitized tests share runs for longer than it compiles.  `release` has its warnings.
ifeq ($(VARIANT),asan)
$(OBJS) $(machine_objs) $(sim_parts): private FLAGS += -O1 -w
# A test's own code is the reverse, and compiles sooner with a call for each check.
ifeq ($(CLANG),)
$(UNIT_TESTS:=.o) $(SIM_TESTS:=.o): private FLAGS += --param asan-instrumentation-with-call-threshold=0
endif
# The same checks in objects of half the size: a finding is SIGILL at its line, without a message.
FLAGS += $(if $(UBSAN_TRAPS),-fsanitize-undefined-trap-on-error)
# These cost a test at each use of a pointer; an access through a bad one is still asan's finding.
FLAGS += $(if $(UBSAN_TRAPS),$(addprefix -fno-sanitize=,null object-size pointer-overflow alignment))
endif
$(B)/sim/libsim.a: $(sim_parts)
	@rm -f $@; $(AR) rcs $@ $^
$(SIM_TESTS:=.o): private FLAGS += -Og -g1 $(if $(CLANG),,-Wno-format-truncation)
$(SIMS) $(SIM_TESTS): %: %.o $(B)/sim/libsim.a $(libs)
	$(Q)$(CC) $(FLAGS) $(filter %.o %.a,$^) $(LDFLAGS) $(LDLIBS) -o $@
.PHONY: sim sim-build sim-points bench model
sim-build: $(SIMS) $(SIM_TESTS)
sim-points: $(B)/sim/cluster_sim    ## crash nodes at each named point of a migration (SEED=n)
	@$< $(SEED) --points --quiet
sim: $(SIMS)                       ## simulate crashes and clusters (SEED=first SEEDS=count)
	@for s in $(SIMS); do $$s $(SEED) $(SEEDS) || exit 1; done

include tests/mutants/mutants.mk
include tests/coverage/coverage.mk

# ── chaos ───────────────────────────────────────────────────────────────────────────────────────
KILLS ?= 3
MINUTES ?= 1
.PHONY: chaos chaos-damage chaos-kills chaos-hosts chaos-overload chaos-seeded drill
chaos: all                         ## what can go wrong, done to a real cluster under load: a table (ARGS="--only B7")
	@tools/deps.sh test
	@$(PYTHON) tests/chaos/matrix.py $(ARGS)
chaos-damage: all                  ## damage files and memory of real nodes in every way: a table (ARGS="--only log")
	@$(PYTHON) tests/chaos/damage.py $(ARGS)
chaos-kills: all                   ## kill and stop nodes of real clusters under load (KILLS=n ARGS="--only leader")
	@tools/deps.sh test
	@$(PYTHON) tests/chaos/chaos.py --kills $(KILLS) $(ARGS)
chaos-seeded: all                  ## servers with known bugs: minidb-cli verify has to find each (ARGS="MUT_X ...")
	@$(PYTHON) tests/chaos/seeded.py $(ARGS)
drill: all                         ## what real client libraries notice of failures, beside Valkey: a table (ARGS="--only failover")
	@tools/deps.sh test-all
	@$(PYTHON) tests/drill/drill.py $(ARGS)
chaos-hosts: all                   ## cut the network between three hosts (namespaces; root), each way KILLS times
	@ROUNDS=$(KILLS) $(PYTHON) tests/e2e/test_hosts.py
chaos-overload: all                ## more load than the machine can take: nobody may be taken for dead (MINUTES=n)
	@$(PYTHON) tests/chaos/overload.py --minutes $(MINUTES)

# ── speed ───────────────────────────────────────────────────────────────────────────────────────
bench: all                         ## minidb beside Valkey and Redis: processor time, throughput, latency, memory (ARGS=--quick)
	@tools/deps.sh bench
	@$(MAKE) --no-print-directory -f Makefile -f bench/bench.mk $(addprefix $(B)/bench/,paced_load application_load cluster_load feed_lag zones.so slow_reads.so)
	@[ -n "$$MINIDB" ] || $(is_trained) || [ '$(BUILD)' != pgo ] || $(MAKE) --no-print-directory pgo
	@MINIDB=$${MINIDB:-build/$(BUILD)/minidb} $(PYTHON) bench/compare.py $(ARGS)
model: all                         ## a model of the requests a second of 3 to 27 nodes (ARGS=--fit measures its costs)
	@tools/deps.sh bench
	@$(MAKE) --no-print-directory -f Makefile -f bench/bench.mk $(addprefix $(B)/bench/,model_run cluster_load sends.so)
	@$(PYTHON) bench/model.py $(ARGS)

-include $(SIMS:=.d) $(SIM_TESTS:=.d) $(sim_parts:.o=.d)
