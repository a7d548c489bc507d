# SPDX-License-Identifier: Apache-2.0
# The simulator (docs/internals/simulation.md). It links the shipped libraries, with its own kernel and Cassandra driver.

simulation_include = include_directories('..')
# The optimized Cassandra driver is one object, which the linker takes for its compiler built-ins. The simulated driver comes first.
simulation_link_args = ['-Wl,--allow-multiple-definition']
foreach line : fs.read('kernel/wrapped.txt').strip().split('\n')
  simulation_link_args += line.startswith('#') ? [] : '-Wl,--wrap=' + line
endforeach

simulated_machine = static_library(
  'simulated-machine',
  files(
    'cassandra/cluster.c',
    'cassandra/coordinator.c',
    'cassandra/driver.c',
    'cassandra/inspect.c',
    'cassandra/lexer.c',
    'cassandra/parser.c',
    'cassandra/paxos.c',
    'cassandra/read.c',
    'cassandra/repair.c',
    'cassandra/rules.c',
    'cassandra/schema.c',
    'cassandra/table.c',
    'cassandra/values.c',
    'cassandra/where.c',
    'cassandra/write.c',
    'kernel/descriptors.c',
    'kernel/machine.c',
    'kernel/scheduler.c',
    'kernel/sockets.c',
    'kernel/threads.c',
  ),
  include_directories: simulation_include,
  dependencies: below,
  build_by_default: false,
)
simulated = declare_dependency(
  link_whole: simulated_machine,
  link_args: simulation_link_args,
  include_directories: simulation_include,
)

# ---- Tests of the simulated Cassandra itself ----

# These suites use SQLite only.
without_cassandra = ['mailbox/mailbox_property_contract_test', 'migrate/import_store_contract_test', 'task/denormalize_contract_test']
# These take the first engine for SQLite.
needs_sqlite = [
  'blob/blob_contract_test',
  'migrate/store-pass_contract_test',
  'migrate/store-release_contract_test',
]

# The simulated store never frees its values, which LeakSanitizer would report.
if not sanitized
  # Only `meson test --suite simulated` runs these.
  add_test_setup('default', exclude_suites: 'simulated', is_default: true)
  foreach name, original : contract_programs
    if name in without_cassandra
      continue
    endif
    program = executable(
      'simulated-' + original.name(),
      objects: original.extract_all_objects(recursive: false),
      dependencies: [simulated, test_below, below],
      link_depends: link_needs,
    )
    variables = {'POSTHOUSE_TEST_CASSANDRA': '192.0.2.100:9042'}
    variables += name in needs_sqlite ? {} : {'POSTHOUSE_TEST_ONLY_CASSANDRA': '1'}
    test('simulated' / name, program, suite: 'simulated', env: variables, timeout: 900)
  endforeach
  cluster_test = executable(
    'simulated-cluster_test',
    files('fidelity/client.c', 'fidelity/cluster_test.c'),
    c_args: test_args,
    dependencies: [simulated, cmocka, below],
    link_depends: link_needs,
  )
  test('simulated/cluster_test', cluster_test, suite: 'simulated')

  # tests/cassandra/test_simulated_store.py compares the outputs of these two.
  statements = static_library(
    'statements',
    files('fidelity/cases.c', 'fidelity/client.c', 'fidelity/random.c', 'fidelity/statements.c'),
    c_args: test_args,
    include_directories: simulation_include,
    dependencies: below,
    build_by_default: false,
  )
  foreach name, store : {'real': [], 'simulated': simulated}
    executable(
      'statements-' + name,
      link_whole: statements,
      dependencies: [store, below],
      link_depends: link_needs,
    )
  endforeach
endif

# ---- The simulator ----

world_link_args = []
foreach name : [
  'PKCS5_PBKDF2_HMAC',
  '__realpath_chk',
  'curl_easy_getinfo',
  'curl_easy_setopt',
  'curl_multi_add_handle',
  'curl_multi_info_read',
  'curl_multi_remove_handle',
  'ph_account_state_set',
  'ph_cql_execute',
  'ph_cql_execute_batch',
  'ph_cql_make_ready',
  'ph_cql_prepare',
  'ph_cql_queue',
  'ph_deleter_start',
  'ph_epoch_allows',
  'ph_http_admit_user',
  'ph_http_header',
  'ph_http_is_gone',
  'ph_http_is_of',
  'ph_http_parameters',
  'ph_http_server_free',
  'ph_http_server_new',
  'ph_http_server_start',
  'ph_http_server_stop',
  'ph_id_retire',
  'ph_mailboxes_new',
  'ph_problem_raise',
  'ph_problems_sweep',
  'ph_resolver_new',
  'ph_server_front_open',
  'ph_snapshot_load',
  'ph_turnstile_enter',
  'ph_turnstile_leave',
  'realpath',
]
  world_link_args += '-Wl,--wrap=' + name
endforeach

# These replace their copies in the library: see world/limits.h.
low_thresholds = static_library(
  'low-thresholds',
  files(
    '../../src/mailbox/cluster/status.c',
    '../../src/mailbox/cluster/view_load.c',
    '../../src/mailbox/deferred/list_floor.c',
    '../../src/mailbox/deferred/view_allot.c',
    '../../src/mailbox/deleter/queue.c',
    '../../src/mailbox/deleter/take.c',
    '../../src/mailbox/email/date_scan.c',
    '../../src/mailbox/view/status.c',
    '../../src/mailbox/view/views.c',
    '../../src/store/account/mapping.c',
    '../../src/store/cluster/pop3_floor.c',
  ),
  c_args: coverage_args + ['-include', 'simulation/world/limits.h'],
  include_directories: simulation_include,
  dependencies: below,
  build_by_default: false,
)

# The same for world/sweep.h.
optional_sweep = static_library(
  'optional-sweep',
  files('../../src/admin/account/account_data.c'),
  c_args: coverage_args + ['-DSIM_IS_ACCOUNT_DATA', '-include', 'simulation/world/sweep.h'],
  include_directories: simulation_include,
  dependencies: below,
  build_by_default: false,
)

executable(
  'posthouse-simulator',
  files(
    'world/actions_accounts.c',
    'world/actions_domains.c',
    'world/actions_faults.c',
    'world/actions_kinds.c',
    'world/actions_mail.c',
    'world/actions_replicas.c',
    'world/actions_sessions.c',
    'world/actions_settings.c',
    'world/actions_storage.c',
    'world/actions_tokens.c',
    'world/actions_upkeep.c',
    'world/admin.c',
    'world/audit.c',
    'world/client.c',
    'world/counts.c',
    'world/history.c',
    'world/http.c',
    'world/imap.c',
    'world/jmap.c',
    'world/judge_accounts.c',
    'world/judge_caches.c',
    'world/judge_idle.c',
    'world/judge_listings.c',
    'world/judge_mail.c',
    'world/judge_places.c',
    'world/judge_problems.c',
    'world/judge_queue.c',
    'world/judge_service.c',
    'world/judge_views.c',
    'world/kinds.c',
    'world/limits.c',
    'world/link.c',
    'world/main.c',
    'world/output.c',
    'world/plan.c',
    'world/pop3.c',
    'world/relay.c',
    'world/run.c',
    'world/s3.c',
    'world/servers.c',
    'world/smtp.c',
    'world/sweep.c',
  ),
  dependencies: [simulated, test_below, below],
  objects: [low_thresholds.extract_all_objects(recursive: false), optional_sweep.extract_all_objects(recursive: false)],
  link_args: world_link_args,
  link_depends: link_needs,
)
