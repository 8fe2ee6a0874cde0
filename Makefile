# Builds and tests minidb.
#
#   make              builds build/minidb and build/minidb-cli
#   make run          installs what is missing, builds, and starts three nodes
#   make test         runs the first tier of tests
#   make install      installs into /usr/local, or into PREFIX
#   make help         lists every target
#
# docs/start/INSTALL.md names what is needed: GCC 16 and some libraries.  `tools/deps.sh build`
# installs them.

include src/layers.mk

comma := ,

# ── compiler and architecture ───────────────────────────────────────────────────────────────────
ifeq ($(origin CC),default)
CC      := gcc
else
export CC# to tools/deps.sh, which an override would end
endif
override CC := $(shell tools/compiler.sh name $(CC))
CLANG   := $(findstring clang,$(CC))
CPU     := $(firstword $(subst -, ,$(shell $(CC) -dumpmachine 2>/dev/null)))
CROSS   := $(filter-out $(shell uname -m),$(CPU))
# What is installed is always built by this machine's GCC: the chosen one, or else the default.
GCC     := $(if $(findstring gcc,$(if $(CROSS),,$(notdir $(CC)))),$(CC),gcc)
hardening_x86_64  := -fcf-protection
hardening_aarch64 := -mbranch-protection=standard
# Replicas run the same commands, and have to get the same results: so char is signed everywhere.
ifneq ($(CPU),x86_64)
TUNE    := -fsigned-char $(if $(filter aarch64,$(CPU)),-march=armv8-a+crc)
else ifeq ($(CLANG),)
# gcc clears a struct with `rep stos`, which takes longer to start than plain stores take in all.
TUNE    := -mstringop-strategy=libcall
# In C23 gcc would call libm for floor and ceil, only to keep a flag that nothing here reads.
TUNE    += -ffp-int-builtin-inexact
endif
# An initializer has to clear all of a union, and not only the member that it names.  clang's does.
TUNE    += $(if $(CLANG),,-fzero-init-padding-bits=unions)
# Compressed debugging information makes each link of a test program take three times as long.
TUNE    += $(if $(CLANG),,-Wa$(comma)--nocompress-debug-sections)
ifneq ($(CROSS),)
AR      := $(shell $(CC) -print-prog-name=ar)
# Debian's name for the architecture, in folders.  A compiler may call itself otherwise.
MULTIARCH := $(CPU)-linux-gnu
# Libraries of the other architecture: the system's, or those that `tools/deps.sh arm64` unpacks.
FOREIGN := build/foreign/$(CPU)
TUNE    += -isystem $(FOREIGN)/include -isystem $(FOREIGN)/include/$(MULTIARCH)
override LDFLAGS += -L$(FOREIGN)/lib/$(MULTIARCH) -Wl,-rpath-link,$(FOREIGN)/lib/$(MULTIARCH)
PKG_CONFIG_SYSROOT_DIR ?= $(wildcard $(FOREIGN))
PKG_CONFIG_LIBDIR      ?= $(PKG_CONFIG_SYSROOT_DIR)/usr/lib/$(MULTIARCH)/pkgconfig
endif

# ── libraries (docs/start/INSTALL.md) ───────────────────────────────────────────────────────────
settings   := CC LDFLAGS ALLOCATOR WITH_LUA PKG_CONFIG PKG_CONFIG_PATH PKG_CONFIG_LIBDIR PKG_CONFIG_SYSROOT_DIR
libraries  := $(foreach v,$(settings),$(if $($v),$v='$($v)')) CFLAGS='$(TUNE) $(CFLAGS)' tools/libraries.sh
found      := $(shell $(libraries) flags)
LIB_CFLAGS := $(patsubst -I%,-isystem %,$(filter -I% -D%,$(found)))
LIB_DIRS   := $(filter -L%,$(found))
LIB_RPATH  := $(if $(CROSS),,$(LIB_DIRS:-L%=-Wl$(comma)-rpath$(comma)%))
# src/services/script/lua_overrides.c replaces four of Lua's calls, which takes a static Lua.
LIBS       := $(filter-out -I% -D% -L%,$(found)) -Wl,--wrap=lua_next
ifeq ($(filter -llua%,$(LIBS)),)
LIBS       += -Wl,--wrap=luaS_newlstr,--wrap=strcoll,--wrap=luaO_str2d
else
LIB_CFLAGS += -DMINIDB_LUA_SHARED
endif

# ── variants ────────────────────────────────────────────────────────────────────────────────────
# The code of tests takes longer to compile than to run: hence -Og -g1.  See also tests/tests.mk.
VARIANT     ?= release
opt_debug   := -Og -g3 -DMINIDB_SLOW_CHECKS
# -O3 gains nothing.  These hardening flags, and -fstrict-flex-arrays, cost nothing that can be
# measured.  -fhardened would also zero every local variable: a fifth more instructions for a SET.
opt_release := -O2 -g -U_FORTIFY_SOURCE -D_FORTIFY_SOURCE=3 -fstack-protector-strong -fstack-clash-protection $(hardening_$(CPU))
opt_asan    := -Og -g1 -Wno-format-truncation -fsanitize=address,undefined -fno-sanitize-recover=all -DMINIDB_SLOW_CHECKS -DMINIDB_LIBC_MALLOC
opt_tsan    := -O1 -g -fsanitize=thread -DMINIDB_LIBC_MALLOC
opt_pgo     := $(opt_release) -flto=auto $(if $(TRAIN),-g0 -fprofile-generate -fprofile-update=prefer-atomic,\
               -fprofile-use -fprofile-correction -fprofile-partial-training)
ifeq ($(HOT),all)
opt_pgo     := -O0 -fprofile-generate# `make hot-files` only counts, and this compiles quickest
endif
opt_coverage := $(opt_release)# and tests/coverage/coverage.mk
fuzz_ubsan  := $(if $(if $(FUZZ_RUNS),$(SOAK),yes),$(comma)undefined)# two fifths of the time to compile
opt_fuzz    := $(if $(FUZZ_RUNS),-O0,-O1) -g1 -fsanitize=fuzzer-no-link,address$(fuzz_ubsan) -fno-sanitize-recover=all -DMINIDB_SLOW_CHECKS -DMINIDB_LIBC_MALLOC
ifndef opt_$(VARIANT)
$(error unknown VARIANT '$(VARIANT)'; use one of: release debug asan tsan)
endif
ALLOCATOR   ?= jemalloc
ifeq ($(ALLOCATOR),libc)
opt_$(VARIANT) += -DMINIDB_LIBC_MALLOC
endif

WARN   := -Wall -Wextra $(if $(filter 1,$(WERROR)),-Werror) -Wshadow -Wconversion -Wstrict-prototypes -Wmissing-prototypes \
          -Wundef -Wvla -Wformat=2 -Wimplicit-fallthrough -Wpointer-arith -Wwrite-strings \
          -Wswitch-enum -Wcast-qual -Wnull-dereference
ifeq ($(CLANG),)
WARN   += -Wlogical-op -Wduplicated-cond -Wduplicated-branches -Warith-conversion
endif
ifeq ($(VARIANT),pgo)
WARN   := -w# inlining across files makes the compiler suspect what `release` has been checked for
endif
# In a tarball dist/commit has id and time of the commit; in a checkout git says them.
COMMIT    := $(shell grep -sv Format dist/commit || git log -1 --format='%H %ct' 2>/dev/null || echo unknown 0)
REVISION  := $(shell echo $(COMMIT) | cut -c1-12 | cut -d' ' -f1)
COMMITTED := $(lastword $(COMMIT))
FLAGS  := -std=gnu23 $(opt_$(VARIANT)) $(WARN) -fstrict-flex-arrays=3 -fno-strict-aliasing -fno-omit-frame-pointer \
          -ffp-contract=off $(TUNE) -D_GNU_SOURCE $(LIB_CFLAGS) $(CFLAGS)
# The stack trace of a crash needs the index of frames, which musl-gcc does not ask for by itself.
override LDFLAGS += -Wl,-z,relro,-z,now,--as-needed,--eh-frame-hdr
# Its unwinder is linked in, because the compiler's shared one may belong to no package.
override LDFLAGS += -static-libgcc
ifneq ($(findstring MINIDB_LIBC_MALLOC,$(FLAGS)),)
LIBS    := $(filter-out -ljemalloc,$(LIBS))
endif
# Unless the program asks for glibc's 8 MiB, musl gives a thread a stack of 128 KiB.
LDLIBS  += $(LIB_DIRS) $(LIB_RPATH) $(LIBS) -lpthread -lm -Wl,-z,stack-size=8388608
B      := build/$(VARIANT)$(addprefix -,$(or $(CROSS),$(CLANG)))

# ccache is used where it is installed (CCACHE= does without).  Its objects do not name the folder of
# the tree, so that they serve other clones as well.
CCACHE  ?= $(if $(filter pgo,$(VARIANT))$(findstring ccache,$(CC)),,$(shell command -v ccache))
CCACHE  := $(CCACHE)
COMPILE  = tools/compile.sh $@ $(if $(CCACHE),$(CCACHE) $(CC) -fdebug-prefix-map="$$PWD"=.,$(CC))

# Every twentieth object of the programs prints a line, so a small build stays silent.
progress = $(eval begun += .)$(if $(filter %00 %20 %40 %60 %80,$(words $(begun))),\
           echo "$(B): compiling file $(words $(begun)) of up to $(words $(OBJS))")
# A make that this one starts uses all cores, unless the user has chosen a number.
JOBS    := $(shell nproc)
parallel = $(if $(filter -j%,$(MAKEFLAGS)),,-j$(JOBS))

SHELL := /bin/bash -eo pipefail
MAKEFLAGS += --no-builtin-rules
.DEFAULT_GOAL := all
.PHONY: all FORCE
all: $(addprefix $(if $(CROSS),$(B),build)/,minidb minidb-cli)   ## build the optimised build/minidb and build/minidb-cli

# Rebuild everything when compiler, flags or libraries change; but first say what is missing.
built_with = $(strip $(CC) $(shell $(CC) -dumpversion 2>/dev/null) $(filter-out -Werror,$(FLAGS)) $(LIB_DIRS) $(LIBS))
refuse     = $(if $1,$(error $1))
lacking    = $(if $1,cannot build with these libraries: $1; run tools/deps.sh $(if $(CROSS),arm64,build))
$(B)/flags: FORCE
	$(call refuse,$(shell tools/compiler.sh check $(CC) 2>&1))
	$(call refuse,$(call lacking,$(shell echo '$(built_with)' | cmp -s - $@ || $(libraries) missing)))
	@mkdir -p $(@D); echo '$(built_with)' | cmp -s - $@ || echo '$(built_with)' > $@

# The project's checks make errors of warnings (WERROR=1).  That changes no object, so they compile
# again only the files that have drawn a warning.
ifneq ($(filter -Werror,$(FLAGS)),)
$(basename $(shell find $(B) -name '*.o.warnings' 2>/dev/null)): FORCE
endif

# One include farm per layer: it holds links to the layer itself and to what it may include.
define layer
srcs_$(1) := $$(wildcard $(foreach d,$(call folder,$1),src/$d/*.c src/$d/*/*.c))
objs_$(1) := $$(srcs_$(1):%.c=$(B)/%.o)
$(B)/inc/$(1)/.ok: Makefile src/layers.mk $(if $(filter generic,$1 $(deps_$1)),src/types)
	@rm -rf $$(@D) && mkdir -p $$(@D)
	@for d in $(foreach d,$(1) $(deps_$(1)),$(call folder,$d)); do \
	  mkdir -p $$$$(dirname $$(@D)/$$$$d) && ln -sr src/$$$$d $$(@D)/$$$$d; done; touch $$@
$$(objs_$(1)): $(B)/%.o: %.c $(B)/flags $(B)/inc/$(1)/.ok
	@mkdir -p $$(@D); $$(progress)
	$$(Q)$$(COMPILE) $$(FLAGS) $$(DEFS) -I$(B)/inc/$(1) $(api_$(1)) -ffile-prefix-map=$(B)/inc/$(1)/=src/ -MMD -MP -c $$< -o $$@
$(B)/lib$(1).a: $$(filter-out %/node/main.o %/cli/cli.o,$$(objs_$(1)))
	@rm -f $$@; $$(AR) rcs $$@ $$^
OBJS  += $$(objs_$(1))
endef
Q := @
$(foreach l,$(LAYERS),$(eval $(call layer,$(l))))

# Debian 12's ccache does not notice a change in the file that this one embeds.
$(B)/src/node/http_monitor.o: override CCACHE :=

# Programs: main.c is no part of its layer's library, so that tests have a main of their own.
$(patsubst %,$(B)/src/%.o,node/main node/host cli/cli): DEFS := -DMINIDB_REVISION='"$(REVISION)"'
# A crash has to name the right commit, also if that commit has not changed main.c.
$(B)/src/node/main.o: $(B)/revision
$(B)/revision: FORCE
	@mkdir -p $(@D); echo $(REVISION) | cmp -s - $@ || echo $(REVISION) > $@
server_parts := $(B)/src/node/main.o $(call link,node)
cli_parts    := $(B)/src/cli/cli.o $(call link,cli)
# The profile-guided build compiles only the server's hot files, and takes all else from `release`.
ifeq ($(VARIANT),pgo)
hot_files    := $(if $(filter all,$(HOT)),$(filter-out src/node/main.c,$(foreach l,node $(call need,node),$(srcs_$l))),\
                $(wildcard $(filter %.c,$(file <dist/hot_files.txt))))
server_parts := $(hot_files:%.c=$(B)/%.o) $(server_parts:$(B)/%=build/release/%)
cli_parts    := $(cli_parts:$(B)/%=build/release/%)
endif
$(B)/minidb: $(server_parts)
	$(Q)$(CC) $(FLAGS) $^ $(LDFLAGS) $(LDLIBS) -o $@
$(B)/minidb-cli: $(cli_parts)
	$(Q)$(CC) $(FLAGS) $^ $(LDFLAGS) $(LDLIBS) -o $@

ifeq ($(B),build/release)
build/minidb build/minidb-cli: build/%: build/release/%
	@cp $< $@.new && mv $@.new $@
else
build/minidb build/minidb-cli: FORCE
	@$(MAKE) --no-print-directory VARIANT=release CC='$(GCC)' B=build/release $@
endif

# The client library for other programs.  It has the C library's allocator, and shows its own names
# only: in the archive, too.  That is two objects, so that only who uses TLS needs OpenSSL.
lib_base := $(patsubst %,$(B)/pic/src/base/%.o,assert buffer change_stream_position mem slice text)
lib_tls  := $(patsubst %.c,$(B)/pic/%.o,src/client/client_tls.c $(srcs_tls))
lib_objs := $(sort $(patsubst %.c,$(B)/pic/%.o,$(srcs_client)) $(lib_tls) $(lib_base))
$(B)/pic/%.o: %.c $(B)/flags
	@mkdir -p $(@D)
	$(Q)$(COMPILE) $(FLAGS) -DMINIDB_LIBC_MALLOC -fPIC -Iinclude -Isrc -MMD -MP -c $< -o $@
$(B)/libminidb.so: $(lib_objs) dist/libminidb.map
	$(Q)$(CC) $(FLAGS) -shared -Wl,-z,defs,-soname,libminidb.so.0 -Wl,--version-script=dist/libminidb.map $(lib_objs) $(LDFLAGS) $(LIB_DIRS) $(LIB_RPATH) -lssl -lcrypto -o $@
$(B)/libminidb.a: $(lib_objs)
	@rm -f $@; ld -r $(filter-out $(lib_tls),$^) -o $(B)/pic/libminidb.o; ld -r $(lib_tls) $(lib_base) -o $(B)/pic/libminidb_tls.o
	@for o in $(B)/pic/libminidb{,_tls}.o; do objcopy --wildcard --keep-global-symbol='minidb_*' $$o; $(AR) rcs $@ $$o; done
lib:                               ## build the client library: build/release/libminidb.so and .a
	@$(MAKE) --no-print-directory VARIANT=release CC='$(GCC)' B=build/release build/release/libminidb.so build/release/libminidb.a
.PHONY: lib

# Debian's cross compiler is too old, so clang takes its place.
ARM64 := CC='clang --target=aarch64-linux-gnu'
.PHONY: arm64
arm64:                             ## build for arm64 on another machine: build/release-aarch64/minidb and minidb-cli
	@tools/deps.sh arm64
	@$(MAKE) --no-print-directory $(ARM64) all

# Profile-guided optimisation: build with counters, use it, build again with what they counted.
.PHONY: pgo training hot-files
training:
	@tools/deps.sh check
	@rm -rf build/pgo
	@$(MAKE) --no-print-directory $(parallel) build/minidb build/minidb-cli
	@$(MAKE) --no-print-directory $(parallel) VARIANT=pgo CC='$(GCC)' TRAIN=1 build/pgo/minidb
	@MINIDB=build/pgo/minidb $(PYTHON) bench/train.py
pgo: training                      ## build build/pgo/minidb: optimised for how it is used (some minutes more)
	@$(MAKE) --no-print-directory $(parallel) VARIANT=pgo CC='$(GCC)' build/pgo/minidb build/pgo/minidb-cli
	@touch build/pgo/trained
hot-files:                         ## find the files in which the server spends its time, for `make pgo`
	@$(MAKE) --no-print-directory HOT=all training
	@$(PYTHON) tools/hot_files.py build/pgo dist/hot_files.txt

include dist/dist.mk
include tests/tests.mk

help:                              ## this text
	@awk -F':.*## ' '/^[a-z_.-]+[^:]*:.*## /{split($$1,t," ");printf "  make %-22s %s\n",t[1],$$2}' $(MAKEFILE_LIST)
clean:                             ## remove build/
	rm -rf build
.PHONY: help clean

-include $(OBJS:.o=.d) $(lib_objs:.o=.d)
