# Which lines and branches of src/ the tests reach (docs/internals/TESTING.md).

ifeq ($(VARIANT),coverage)
# The simulator needs optimised code.  A function is counted exactly if it is inlined only after it
# has got its counters.  `release` has the warnings.
$(OBJS) $(machine_objs) $(sim_parts): private FLAGS += -O1 -w
$(OBJS): private FLAGS += --coverage -fno-early-inlining
LDLIBS += --coverage
$(B)/minidb: $(B)/survivor.o
$(B)/survivor.o: tests/coverage/survivor.c $(B)/flags
	$(Q)$(COMPILE) $(FLAGS) -Isrc -c $< -o $@
endif

.PHONY: coverage
coverage:                          ## lines and branches that tests reach, by folder (T=...: those tests; KEEP=1: add to the last run)
	@tools/deps.sh coverage
	@$(if $(KEEP),,[ ! -d build/coverage ] || find build/coverage -name '*.gcda' -delete)
	@trap : INT TERM; status=0; $(call run_tests,coverage) || status=$$?; \
	  $(PYTHON) tools/coverage_report.py; exit $$status
