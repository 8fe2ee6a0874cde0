/*
 * mutant.h — known bugs, which prove that the tests find them.
 *
 * MUTANT(MUT_X) is the constant false, so a normal build carries nothing of them.  The programs in
 * build/release/mutants are compiled with MINIDB_MUTANTS: there it is true for the one name that
 * the environment variable MINIDB_MUTANT holds, and the code around it has the bug of that name.
 * tests/mutants/killers.txt names the test that has to fail with each.
 */
#pragma once

#ifdef MINIDB_MUTANTS
#include <stdbool.h>

bool mutant_is_chosen(const char *name);
#define MUTANT(name) mutant_is_chosen(#name)
#else
#define MUTANT(name) (0)
#endif
