# Programs that hold every mutant (mutant.h): $(B)/mutants/X is $(B)/X with them.  Only the sources
# that have a patch are compiled again, from patched copies, and for a short build rather than for
# speed.  So a patched header has its mutants only in those sources.

M            := $(B)/mutants
MUTANT_FLAGS  = $(FLAGS) -O1 -g0 -w -Iinclude -I$(M)/src -Isrc -include tests/mutants/mutant.h
patches      := $(shell find tests/mutants -name '*.patch')
mutated      := $(patches:tests/mutants/patches/%.patch=src/%)
copies       := $(mutated:%=$(M)/%)
mutated_objs := $(patsubst %.c,%.o,$(filter %.c,$(copies)))
sound_objs   := $(filter-out $(mutated:%.c=$(B)/%.o) %/node/main.o %/cli/cli.o,$(OBJS))

$(copies): $(M)/src/%: src/% tests/mutants/patches/%.patch tests/mutants/patches.py
	@mkdir -p $(@D)
	$(Q)$(PYTHON) tests/mutants/patches.py $< $@
# The copy of a header that has lost its patch would hide the header.
.PHONY: drop-old-copies
drop-old-copies:
	@rm -f $(filter-out $(copies),$(shell find $(M)/src -name '*.h' 2>/dev/null))
# Without this list, what was built with a patch would stay when the patch is deleted.
$(M)/patches: FORCE
	@mkdir -p $(@D); echo $(sort $(patches)) | cmp -s - $@ || echo $(sort $(patches)) > $@
$(mutated_objs): $(M)/patches
# The normal object stands for the headers that the file includes.
$(mutated_objs): $(M)/%.o: $(M)/%.c $(B)/%.o $(filter %.h,$(copies)) tests/mutants/mutant.h | drop-old-copies
	$(Q)$(COMPILE) $(MUTANT_FLAGS) -c $< -o $@
$(M)/chosen.o: tests/mutants/chosen.c tests/mutants/mutant.h $(B)/flags
	@mkdir -p $(@D)
	$(Q)$(COMPILE) $(MUTANT_FLAGS) -c $< -o $@
$(M)/libmutants.a: $(mutated_objs) $(M)/chosen.o $(sound_objs)
	@rm -f $@; $(AR) rcs --thin $@ $^

$(M)/minidb: $(B)/src/node/main.o $(M)/libmutants.a
	$(Q)$(CC) $(FLAGS) $^ $(LDFLAGS) $(LDLIBS) -o $@
$(M)/sim/%: $(B)/sim/%.o $(B)/sim/libsim.a $(machine) $(M)/libmutants.a
	@mkdir -p $(@D)
	$(Q)$(CC) $(FLAGS) $^ $(LDFLAGS) $(LDLIBS) -o $@
$(M)/tests/%: $(B)/tests/%.o $(machine) $(M)/libmutants.a
	@mkdir -p $(@D)
	$(Q)$(CC) $(FLAGS) $^ $(LDFLAGS) $(LDLIBS) -o $@

$(M)/shortcuts_test.o: tests/mutants/shortcuts_test.c $(B)/flags
	@mkdir -p $(@D)
	$(Q)$(COMPILE) $(FLAGS) -Og -g1 -Isrc -Itests/sim -Itests -MMD -MP -c $< -o $@
$(M)/shortcuts_test: %: %.o $(B)/sim/libsim.a $(machine) $(M)/libmutants.a
	$(Q)$(CC) $(FLAGS) $^ $(LDFLAGS) $(LDLIBS) -o $@
-include $(M)/shortcuts_test.d

.PHONY: mutants shortcuts
shortcuts:                         ## switch off each shortcut on the path of a request, and print what it gains
	@$(PYTHON) tests/mutants/mutants.py --shortcuts
mutants:                           ## prove that the tests find every known bug (ARGS="MUT_X ...")
	@$(PYTHON) tests/mutants/mutants.py $(ARGS)
