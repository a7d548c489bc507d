# SPDX-License-Identifier: Apache-2.0

cassandra_target_dir = get_option('cassandra_target_dir')
if cassandra_target_dir == ''
  # Where tools/build has built it, it need not be built again.
  shared_dir = fs.expanduser('~/.cache/posthouse/cargo')
  cassandra_target_dir = fs.is_dir(shared_dir) ? shared_dir : meson.current_build_dir() / 'target'
endif

cassandra_library = custom_target(
  'cassandra-driver',
  command: [
    files('build-driver'),
    cargo.full_path(),
    cassandra_target_dir,
    '@OUTPUT@',
    get_option('cassandra_profile'),
  ],
  output: 'libposthouse_cassandra_driver.a',
  depend_files: files(
    'Cargo.lock',
    'Cargo.toml',
    'each_quorum.rs',
    'error.rs',
    'ffi.rs',
    'handover.rs',
    'lib.rs',
    'login.rs',
    'policy.rs',
    'queue.rs',
    'request.rs',
    'result.rs',
    'runtime.rs',
    'session.rs',
    'stall.rs',
    'statement.rs',
    'timestamps.rs',
    'tls.rs',
  ),
  console: true,
)

# gcc_s: what Rust's library prints a panic's stack with.
cassandra_driver = declare_dependency(
  # By its path: meson would have `link_with` looked for at run time too, as if it were a shared library.
  link_args: cassandra_library.full_path(),
  dependencies: [openssl, threads, cc.find_library('m'), cc.find_library('dl'), cc.find_library('gcc_s')],
)
link_needs += cassandra_library
sources += files('handover.c')
cassandra_tests += files('driver_test.c')
