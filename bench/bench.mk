# Benchmarks of single parts, not run by the tests: make -f Makefile -f bench/bench.mk kv-bench
.PHONY: kv-bench client-bench
kv-bench: $(B)/bench/kv_bench     ## bytes a key and nanoseconds an operation of the keyspace
	$<
client-bench: $(B)/bench/client_bench ## libminidb beside hiredis; it writes keys to the node at PORT
	$< $(or $(PORT),$(error PORT is missing))
$(B)/bench/client_bench $(B)/bench/feed_lag: $(B)/bench/%: bench/%.c $(B)/libminidb.a
	@mkdir -p $(@D)
	$(Q)$(CC) $(FLAGS) -Iinclude $^ $(LDFLAGS) -lhiredis -o $@
$(B)/bench/model_run: bench/model_run.c $(libs) $(B)/flags
	@mkdir -p $(@D)
	$(Q)$(CC) $(FLAGS) -Isrc -Itests/sim -Itests -MMD -MP $< $(libs) $(LDFLAGS) $(LDLIBS) -o $@
-include $(wildcard $(B)/bench/model_run.d)
$(B)/bench/%.so: bench/%.c $(B)/flags
	@mkdir -p $(@D)
	$(Q)$(CC) $(FLAGS) -shared -fPIC -fvisibility=default -pthread $< -o $@
$(B)/bench/cluster_load $(B)/bench/application_load: LDLIBS += -lhiredis
$(B)/bench/%: bench/%.c $(call link,storage) $(B)/flags
	@mkdir -p $(@D)
	$(Q)$(CC) $(FLAGS) -I$(B)/inc/storage -MMD -MP $< $(call link,storage) $(LDFLAGS) $(LDLIBS) -o $@
