# Programs that hold every mutant (src/base/mutant.h): $(B)/mutants/X is $(B)/X with them.  Only the
# files that have a mutant are compiled again, and for a short build rather than for speed.

M            := $(B)/mutants
MUTANT_FLAGS  = $(FLAGS) -O1 -g0 -w -Iinclude -Isrc
mutated      := $(shell grep -rlw MUTANT src --include='*.c')
mutated_objs := $(mutated:%.c=$(M)/%.o)
sound_objs   := $(filter-out $(mutated:%.c=$(B)/%.o) %/node/main.o %/cli/cli.o,$(OBJS))

# The normal object stands for the headers that the file includes.
$(mutated_objs): $(M)/%.o: %.c $(B)/%.o
	@mkdir -p $(@D)
	$(Q)$(COMPILE) $(MUTANT_FLAGS) -DMINIDB_MUTANTS -c $< -o $@
$(M)/chosen.o: tests/mutants/chosen.c src/base/mutant.h $(B)/flags
	@mkdir -p $(@D)
	$(Q)$(COMPILE) $(MUTANT_FLAGS) -c $< -o $@
$(M)/libmutants.a: $(mutated_objs) $(M)/chosen.o $(sound_objs) $(B)/src/node/page.o
	@rm -f $@; $(AR) rcs --thin $@ $^

$(M)/minidb: $(B)/src/node/main.o $(M)/libmutants.a
	$(Q)$(CC) $(FLAGS) $^ $(LDFLAGS) $(LDLIBS) -o $@
$(M)/sim/%: $(B)/sim/%.o $(B)/sim/libsim.a $(machine) $(M)/libmutants.a
	@mkdir -p $(@D)
	$(Q)$(CC) $(FLAGS) $^ $(LDFLAGS) $(LDLIBS) -o $@
$(M)/tests/%: $(B)/tests/%.o $(machine) $(M)/libmutants.a
	@mkdir -p $(@D)
	$(Q)$(CC) $(FLAGS) $^ $(LDFLAGS) $(LDLIBS) -o $@

.PHONY: mutants
mutants:                           ## prove that the tests find every known bug (ARGS="MUT_X ...")
	@$(PYTHON) tests/mutants/mutants.py $(ARGS)
