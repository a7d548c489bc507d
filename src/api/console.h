/* SPDX-License-Identifier: Apache-2.0 */
/* The files of the web console (src/api/console), as the build puts them into the program. */
#ifndef PH_API_CONSOLE_H
#define PH_API_CONSOLE_H

#include "base/embedded_file.h"

extern const struct ph_embedded_file ph_console_files[];
extern const size_t ph_console_file_count;
/* The files of the self-service page (src/api/account). */
extern const struct ph_embedded_file ph_account_files[];
extern const size_t ph_account_file_count;

#endif
