/*
 * cli_tool_help.h — the --help texts of safe-to-stop, changes and help.
 */
#pragma once

/* Prints the --help of `tool`.  Returns false if it is none of these three. */
bool cli_tool_help(const char *tool);
/* Prints the sections on safe-to-stop and changes of the program's general --help. */
void cli_tool_help_all(void);
