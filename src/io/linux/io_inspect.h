/*
 * io_inspect.h — IO_FILE_INSPECT as system calls (io/io_inspection.h).
 */
#pragma once

#include "io/io.h"

int64_t io_inspect(const struct io_file_op *op);
