/*
 * mutant.h — the switch of the known bugs, which prove that the tests find them.
 *
 * The programs in build/release/mutants are compiled from sources with the patches of
 * tests/mutants/patches, and with this header.  MUTANT(MUT_X) is true for the one name that the
 * environment variable MINIDB_MUTANT holds, and the code around it has the bug of that name.
 * killers.txt names the test that has to fail with each.
 */
#pragma once

/* Chooses another mutant than the environment has.  Returns the one before, or NULL. */
const char *mutant_choose(const char *name);
bool mutant_is_chosen(const char *name);
#define MUTANT(name) mutant_is_chosen(#name)
