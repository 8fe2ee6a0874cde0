/*
 * cms_dimensions.h — parses the arguments of CMS.INITBYDIM and CMS.INITBYPROB.
 */
#pragma once

#include "command/multi_exec_encoding.h"
#include "storage/values/cms.h"

/* Makes the header of the sketch that the call asks for, which may be too large.  Returns NULL, or
 * the error message that Redis would give. */
const char *cms_dimensions_read(const struct call *call, struct cms *out);
