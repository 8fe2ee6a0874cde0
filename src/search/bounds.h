/*
 * bounds.h — further bounds of search.
 */
#pragma once

#include "base/limits.h"
