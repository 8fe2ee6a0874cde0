/*
 * cli_certificates.h — minidb-cli certificates: an authority, and certificates for nodes and
 * clients that it has signed.  Needs no server.
 */
#pragma once

/* argv[0] is the word "certificates".  Returns the program's exit status. */
int cli_certificates_run(int argc, char **argv);
