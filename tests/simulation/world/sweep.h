/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Lets world/sweep.c replace ph_account_clear. The linker's --wrap would miss the calls within admin/account/account_data.c, so
 * meson.build puts this header before a copy of that file.
 */
#ifndef SIM_WORLD_SWEEP_H
#define SIM_WORLD_SWEEP_H

#include "admin/account/account_data.h"

__typeof__(ph_account_clear) sim_real_account_clear;

#ifdef SIM_IS_ACCOUNT_DATA
#pragma weak ph_account_clear
__typeof__(ph_account_clear) sim_real_account_clear __attribute__((alias("ph_account_clear")));
#endif

#endif
