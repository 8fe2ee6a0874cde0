# Installing: `make install`, `make uninstall`, `make deb`, `make dist` and `make release`.
#
#   PREFIX    /usr/local; configuration and data lie in /etc and /var/lib, for other prefixes than
#             /usr and /usr/local below them
#   DESTDIR   a folder that stands for the root
#   BUILD     release: not the profile-guided build, which takes some minutes more

PREFIX   ?= /usr/local
root_of  := $(if $(filter /usr /usr/local,$(PREFIX)),,$(PREFIX))
CONFDIR  ?= $(root_of)/etc/minidb
STATEDIR ?= $(root_of)/var/lib/minidb
LIBDIR   ?= $(PREFIX)/lib
UNITDIR  ?= $(PREFIX)/lib/systemd/system
BUILD    ?= pgo

to_bin   = $(DESTDIR)$(PREFIX)/bin
to_man   = $(DESTDIR)$(PREFIX)/share/man/man1
to_words = $(DESTDIR)$(PREFIX)/share/bash-completion/completions
to_units = $(DESTDIR)$(UNITDIR)
to_users = $(DESTDIR)$(PREFIX)/lib/sysusers.d/minidb.conf
to_files = $(DESTDIR)$(PREFIX)/lib/tmpfiles.d/minidb.conf
to_conf  = $(DESTDIR)$(CONFDIR)/minidb.conf
to_lib   = $(DESTDIR)$(LIBDIR)
to_api   = $(DESTDIR)$(PREFIX)/include/minidb/minidb.h
to_doc   = $(DESTDIR)$(PREFIX)/share/doc/minidb

manual = README.md CHANGELOG.md CONTRIBUTING.md SECURITY.md LICENSE \
         $(wildcard docs/*.* docs/*/*.* examples/*.* examples/*/*.*)

in_home    = $(filter /home/% /root/%,$(PREFIX)/ $(CONFDIR) $(STATEDIR))
with_paths = sed 's|@BINDIR@|$(PREFIX)/bin|g; s|@CONFDIR@|$(CONFDIR)|g; s|@STATEDIR@|$(STATEDIR)|g; \
                  s|@PROTECT_HOME@|$(if $(in_home),read-only,yes)|'
write      = install -D -m 644 /dev/stdin
write_conf = '$(to_bin)'/minidb --help=conf | sed 's|^\#data-dir .*|data-dir $(STATEDIR)|'
write_manual = install -d '$1' && cp --parents $(manual) '$1' && chmod -R a-x,u=rwX,go=rX '$1' && \
               $(PYTHON) tools/manual.py '$1'

# Without this no program finds the client library in /usr/local/lib.  musl has no such cache.
refresh_loader = [ -n '$(DESTDIR)' ] || [ ! -w /etc/ld.so.cache ] || /sbin/ldconfig

# build/pgo/trained is there when all of `make pgo` went well; it counts while no source is newer.
is_trained = { [ '$(BUILD)' = pgo ] && [ -f build/pgo/trained ] && \
             [ -z "$$(find Makefile src dist/hot_files.txt bench/train.py -newer build/pgo/trained)" ]; }

.PHONY: install uninstall deb programs
programs:
	@tools/deps.sh install
	@$(MAKE) --no-print-directory $(parallel) all
	@$(MAKE) --no-print-directory $(parallel) lib
	@$(is_trained) || [ '$(BUILD)' != pgo ] || $(MAKE) --no-print-directory pgo || \
	  echo "the profile-guided build has failed, so the release build takes its place" >&2
install: programs                  ## install programs, client library, manual, systemd units ... (PREFIX, DESTDIR)
	@from=build; what="release build"; \
	if $(is_trained); then from=build/pgo; what="profile-guided build"; fi; \
	for name in minidb minidb-cli; do \
	  install -D $$from/$$name '$(to_bin)'/$$name; \
	  help2man --no-info --include dist/$$name.h2m --help-option '--help | sed 1s/usage/Usage/' \
	    --version-string "$$($$from/$$name --version | cut -d, -f1)" $$from/$$name \
	    | $(write) '$(to_man)'/$$name.1; \
	  install -D -m 644 dist/completion.sh '$(to_words)'/$$name; \
	done; \
	echo "installed the $$what: $(to_bin)/minidb, $(to_bin)/minidb-cli"
	@install dist/offsite.sh '$(to_bin)'/minidb-offsite
	@$(call write_manual,$(to_doc))
	@install -D -m 644 include/minidb/minidb.h '$(to_api)'
	@install -D -m 644 build/release/libminidb.so '$(to_lib)'/libminidb.so.0
	@install -m 644 build/release/libminidb.a '$(to_lib)'
	@ln -sf libminidb.so.0 '$(to_lib)'/libminidb.so
	@$(refresh_loader)
	@sed 's|@PREFIX@|$(PREFIX)|; s|@LIBDIR@|$(LIBDIR)|; s|@VERSION@|$(VERSION)|' dist/libminidb.pc.in \
	  | $(write) '$(to_lib)'/pkgconfig/libminidb.pc
	@for name in minidb{,-backup,-offsite,-standby}.service; do \
	  $(with_paths) dist/$$name.in | $(write) '$(to_units)'/$$name; \
	done
	@install -m 644 dist/minidb-offsite.timer '$(to_units)'
	@$(with_paths) dist/sysusers.conf.in | $(write) '$(to_users)'
	@$(with_paths) dist/tmpfiles.conf.in | $(write) '$(to_files)'
	@[ -e '$(to_conf)' ] || $(write_conf) | $(write) '$(to_conf)'

uninstall:                         ## remove what was installed, but for the data and a changed minidb.conf
	@if [ -e '$(to_conf)' ]; then \
	  if $(write_conf) | cmp -s - '$(to_conf)'; then rm '$(to_conf)'; else echo 'kept: $(to_conf)'; fi; \
	fi
	@rm -f '$(to_bin)'/minidb{,-cli,-offsite} '$(to_man)'/minidb{,-cli}.1 '$(to_words)'/minidb{,-cli} \
	  '$(to_users)' '$(to_files)' '$(to_api)' '$(to_lib)'/libminidb.{so,so.0,a} \
	  '$(to_lib)'/pkgconfig/libminidb.pc '$(to_units)'/minidb{,-backup,-standby}.service \
	  '$(to_units)'/minidb-offsite.{service,timer}
	@rm -rf '$(to_doc)'
	@$(refresh_loader)

# ── container image ─────────────────────────────────────────────────────────────────────────────
ENGINE ?= docker
IMAGE  ?= minidb
.PHONY: image
image:                             ## build the container image (ENGINE=docker|podman|buildah IMAGE=name:tag)
	$(ENGINE) build --build-arg COMMIT='$(COMMIT)' --build-arg BUILD='$(BUILD)' -f dist/container/Dockerfile -t '$(IMAGE)' .

# ── Debian packages ─────────────────────────────────────────────────────────────────────────────
# The version grows with the date of the commit, so that a newer package is an upgrade.
VERSION      = $(shell sed -n 's/^.define MINIDB_VERSION "\(.*\)"/\1/p' src/base/version.h)
DEB_VERSION ?= $(VERSION)+$(shell date -u -d @$(COMMITTED) +%Y%m%d.%H%M%S).$(REVISION)
package      = build/deb/minidb
# dpkg-buildpackage only packs what is built, so it does not need build-essential.
deb:                               ## build Debian packages in build/deb: server, tools, client library
	@tools/deps.sh deb
	@rm -rf build/deb && mkdir -p $(package) && cp -r dist/debian $(package)
	@$(MAKE) --no-print-directory install DESTDIR='$(CURDIR)/$(package)/root' PREFIX=/usr \
	  UNITDIR=/lib/systemd/system LIBDIR=/usr/lib/$$(dpkg-architecture -qDEB_HOST_MULTIARCH)
	@printf '%s\n' 'minidb ($(DEB_VERSION)) unstable; urgency=medium' '' '  * See CHANGELOG.md.' '' \
	  " -- minidb authors <minidb@localhost>  $$(date -u -R -d @$(COMMITTED))" \
	  >$(package)/debian/changelog
	@cd $(package) && dpkg-buildpackage --build=binary --no-sign --ignore-builtin-builddeps \
	  >../log 2>&1 || { cat ../log; exit 1; }
	@ls build/deb/*.deb

# ── tarball ─────────────────────────────────────────────────────────────────────────────────────
# Its programs look in ../lib, also for what their libraries need (DT_RPATH).  jemalloc is linked in
# where it can be: the shared one brings libstdc++, which wants the newest glibc.  So does libgcc_s.
tarball    := build/dist/minidb-$(VERSION)-linux-$(CPU)
jemalloc    = $(or $(firstword $(wildcard $(LIB_DIRS:-L%=%/libjemalloc_pic.a) $(shell $(CC) -print-file-name=libjemalloc_pic.a))),-ljemalloc)
packed_libs = $(patsubst -ljemalloc,$(jemalloc),$(filter-out $(LIB_RPATH),$(LDLIBS)))
xxhash_h    = $(filter %/xxhash.h,$(shell $(CC) $(FLAGS) -M -include xxhash.h -x c /dev/null))
$(tarball)/bin/minidb: $(server_parts)
$(tarball)/bin/minidb-cli: $(cli_parts)
$(tarball)/bin/minidb $(tarball)/bin/minidb-cli:
	@mkdir -p $(@D)
	$(Q)$(CC) $(FLAGS) $^ -Wl,--compress-debug-sections=zlib,--disable-new-dtags,-rpath,'$$ORIGIN/../lib' $(LDFLAGS) $(packed_libs) -o $@
.PHONY: dist pack
with_libs = $(if $(LIB_DIRS),LD_LIBRARY_PATH=$(subst $() ,:,$(LIB_DIRS:-L%=%)))
dist: programs                     ## build a tarball in build/dist that runs where it is unpacked
	@rm -rf build/dist
	@$(MAKE) --no-print-directory VARIANT=$$($(is_trained) && echo pgo || echo release) CC='$(GCC)' pack
# In a make of its own, which finds the compiler and the libraries that `programs` has installed.
pack: $(tarball)/bin/minidb $(tarball)/bin/minidb-cli
	@$(call write_manual,$(tarball)/doc)
	@install -m 644 LICENSE $(tarball)
	@$(with_libs) $(tarball)/bin/minidb --help=conf >$(tarball)/minidb.conf
	@$(with_libs) dist/tarball.sh $(tarball) $(COMMITTED) $(filter %.a,$(packed_libs)) $(xxhash_h)

# ── release ─────────────────────────────────────────────────────────────────────────────────────
.PHONY: release try-release
release:                           ## build the last commit's sources, tarball, packages and checksums in build/publish, and try them (root)
	@[ $$(id -u) = 0 ] && command -v micromamba >/dev/null || \
	  { echo "a release builds and tries its image, which needs root and micromamba" >&2; exit 1; }
	@dist/release.sh minidb-$(VERSION) $(BUILD)
# FILES is the folder with the packages and the tarball.  A test that is skipped counts as failed.
try-release:
	@tools/deps.sh containers
	@for name in packages image; do \
	  BUILD='$(BUILD)' RELEASE_FILES='$(FILES)' $(PYTHON) tests/containers/test_$$name.py | tee build/tried; \
	  tail -1 build/tried | grep -qx '[0-9]* passed, 0 failed'; \
	done
