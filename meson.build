# SPDX-License-Identifier: Apache-2.0
#
# One static library for each layer of ARCHITECTURE.md, each linked against the layers before it, and the
# executable on top. A layer says in src/LAYER/meson.build what it holds; the loop below does the rest.
#
# To add a file: put it in `sources` of its folder's meson.build. To add a test: put NAME_test.c in `unit_tests`
# (or in `contract_tests`, if it runs one suite on every engine; in `cassandra_tests`, if it needs a node of Cassandra).
# To add a fuzz target: fuzz_NAME.c in `fuzzers`.

project(
  'posthouse',
  'c',
  version: '0.4.0',
  license: 'Apache-2.0',
  meson_version: '>=1.0',
  default_options: [
    'c_std=gnu17',
    'warning_level=2',
    'buildtype=debugoptimized',
    'b_ndebug=false',
    'b_pie=true',
  ],
)

fs = import('fs')
cc = meson.get_compiler('c')
fuzz = get_option('fuzz')
sanitized = get_option('b_sanitize') != 'none' or fuzz

if fuzz and cc.get_id() != 'clang'
  error('-Dfuzz=true needs clang: CC=clang meson setup -Dfuzz=true BUILD')
endif

# ---- Flags ----

add_project_arguments(
  '-D_GNU_SOURCE',
  '-DPH_VERSION="@0@"'.format(meson.project_version()),
  '-fno-omit-frame-pointer',
  '-fno-strict-aliasing',
  cc.get_supported_arguments(
    '-Wshadow',
    '-Wconversion',
    '-Wstrict-prototypes',
    '-Wmissing-prototypes',
    '-Wold-style-definition',
    '-Wformat=2',
    '-Wundef',
    '-Wvla',
    '-Wwrite-strings',
    '-Wpointer-arith',
    '-Wimplicit-fallthrough',
    '-Wno-missing-field-initializers',
  ),
  language: 'c',
)

hardening = cc.get_supported_arguments('-fstack-protector-strong', '-fstack-clash-protection', '-fcf-protection')
if not sanitized and get_option('optimization') not in ['0', 'plain']
  # Both: some compilers come with a level of their own.
  hardening += ['-U_FORTIFY_SOURCE', '-D_FORTIFY_SOURCE=3']
endif
add_project_arguments(hardening, language: 'c')
add_project_link_arguments(
  cc.get_supported_link_arguments('-Wl,-z,relro', '-Wl,-z,now', '-Wl,-z,noexecstack'),
  language: 'c',
)

if get_option('b_sanitize') != 'none'
  add_project_arguments('-fno-sanitize-recover=all', language: 'c')
endif
if get_option('b_sanitize').contains('address')
  # Makes a read of an uninitialized local variable fail in every run instead of by chance.
  add_project_arguments(cc.get_supported_arguments('-ftrivial-auto-var-init=pattern'), language: 'c')
endif

fuzz_link_args = []
if fuzz
  sanitizers = ['-fsanitize=address,undefined', '-fno-sanitize-recover=all']
  add_project_arguments(sanitizers, '-fsanitize=fuzzer-no-link', language: 'c')
  add_project_link_arguments(sanitizers, language: 'c')
  fuzz_link_args += '-fsanitize=fuzzer'
endif

# All processes of a program count in one mapped file (%m, %c), so a kill or the sandbox loses nothing. Branch counts are
# differences of counters, so a lost update would look like a branch that was taken.
coverage_args = []
if get_option('source_coverage')
  counting = '-fprofile-instr-generate=' + meson.current_build_dir() / 'profiles/%m%c.profraw'
  coverage_args = [counting, '-fcoverage-mapping', '-fprofile-update=atomic', '-mllvm', '-runtime-counter-relocation']
  add_project_link_arguments(counting, language: 'c')
endif

# Functions that nobody here may call are compile errors: see the file.
banned = meson.current_source_dir() / 'src/base/banned.h'
add_project_arguments('-include', banned, language: 'c')

# ---- What we use from others; each layer picks from these ----

threads = dependency('threads')
sqlite = dependency('sqlite3', version: '>=3.40')
openssl = dependency('openssl', version: '>=3.0')
zstd = dependency('libzstd', version: '>=1.5')
zlib = dependency('zlib', version: '>=1.2.12')
bzip2 = cc.find_library('bz2', has_headers: 'bzlib.h')
lzma = dependency('liblzma')
xxhash = dependency('libxxhash', version: '>=0.8')
curl = dependency('libcurl', version: '>=7.85')
sodium = dependency('libsodium', version: '>=1.0.18')
cyaml = dependency('libcyaml', version: '>=1.3')
yaml = dependency('yaml-0.1')
jansson = dependency('jansson', version: '>=2.14')
expat = dependency('expat', version: '>=2.5')
jose = dependency('jose', version: '>=11')
microhttpd = dependency('libmicrohttpd', version: '>=0.9.75')
wslay = cc.find_library('wslay', has_headers: 'wslay/wslay.h')
gnutls = dependency('gnutls', version: '>=3.7')
systemd = dependency('libsystemd')
seccomp = dependency('libseccomp', version: '>=2.5')
resolv = cc.find_library('resolv')
unbound = cc.find_library('unbound', has_headers: 'unbound.h')
idn = dependency('libidn')
idn2 = dependency('libidn2')
ldap = [cc.find_library('ldap', has_headers: 'ldap.h'), cc.find_library('lber')]
pcre2 = dependency('libpcre2-8', version: '>=10.30')

# The Cassandra store's driver is Rust; the compiler that belongs to this cargo builds it.
# Debian's before any other that a developer has.
cassandra_option = get_option('cassandra').disable_auto_if(fuzz)
cargo = find_program('cargo', dirs: '/usr/bin', version: '>=1.88', required: false)
if not cargo.found() or cassandra_option.disabled()
  cargo = find_program('cargo', version: '>=1.88', required: cassandra_option)
endif
with_cassandra = cargo.found()

cmocka = dependency('cmocka', version: '>=1.1.5', required: get_option('tests'))
with_tests = cmocka.found() and not fuzz
# Only test code gets this definition, so enabling the Cassandra store in a configured build recompiles no layer.
test_args = with_cassandra ? ['-DPH_WITH_CASSANDRA'] : []
if not sanitized and (get_option('optimization') == '2' or get_option('source_coverage'))
  # Test code is a third of the source, and its speed does not matter. Without optimization, gcc reports unset variables falsely.
  test_args += ['-O0', '-U_FORTIFY_SOURCE', cc.get_supported_arguments('-Wno-maybe-uninitialized')]
endif

# Under a sanitizer, optimization nearly doubles the compile time. It pays only in the layers that the tests keep busy.
busy_layers = ['base', 'net', 'mime', 'db', 'blob', 'store', 'mailbox', 'sieve', 'imap']
idle_args = get_option('b_sanitize') != 'none' ? ['-O0'] : []
test_args += idle_args

# The ASan build runs each fuzz target once on its seeds and its stored corpus.
replays_corpus = with_tests and get_option('b_sanitize').contains('address')
if replays_corpus
  replay = static_library('fuzz-replay', 'tests/fuzz/replay.c')
  run_fuzz = find_program('tools/run-fuzz')
endif

# ---- The layers, lowest first ----

include = include_directories('src')
layers = [
  'base',
  'net',
  'dns',
  'mime',
  'db',
  'http',
  'blob',
  'store',
  'directory',
  'account',
  'auth',
  'mailbox',
  'mailauth',
  'milter',
  'sieve',
  'queue',
  'delivery',
  'outbound',
  'migrate',
  'task',
  'pop3',
  'imap',
  'smtp',
  'managesieve',
  'jmap',
  'acme',
  'autoconfig',
  'admin',
  'api',
  'upgrade',
  'app',
]

# These suites use encrypted columns, and run a second time on an encrypted store.
encrypted_tests = [
  'store/account-account_test',
  'mailbox/mailbox_contract_test',
  'mailbox/email-emails_contract_test',
  'mailbox/message-copy_contract_test',
  'mailbox/tree-metadata_contract_test',
  'mailbox/view-rows_contract_test',
  'mailauth/signer_contract_test',
  'queue/queue_contract_test',
  'migrate/store-pass_contract_test',
]

# Grows by one layer in each turn: what a layer may use. Test support goes the same way, to tests alone.
below = [declare_dependency(include_directories: include)]
test_below = [cmocka]
layer_libraries = []
every_need = [] # the libraries of others, apart from the Cassandra driver
main_source = []
cassandra_programs = [] # the test programs that use a node, if there is one
contract_programs = {} # by the name of their test
link_needs = [] # what a link waits for and meson cannot see: static libraries of other compilers

foreach layer : layers
  sources = [] # the layer itself
  needs = [] # libraries of others it uses
  unit_tests = [] # NAME_test.c: one cmocka executable each
  contract_tests = [] # the same, for suites that run on every engine
  cassandra_tests = [] # the same, for what needs a node of Cassandra; POSTHOUSE_TEST_CASSANDRA names it
  test_support = [] # helpers for the tests of this and later layers
  fuzzers = [] # fuzz_NAME.c
  subdir('src' / layer)

  below += needs
  every_need += needs
  if sources.length() > 0
    layer_args = coverage_args + (layer in busy_layers ? [] : idle_args)
    library = static_library('posthouse-' + layer, sources, c_args: layer_args, dependencies: below, build_by_default: true)
    below = [declare_dependency(link_with: library, dependencies: below)]
    layer_libraries += library
  endif

  if test_support.length() > 0 and with_tests
    library = static_library('test-' + layer, test_support, c_args: test_args, dependencies: [below, test_below])
    test_below += declare_dependency(link_with: library)
  endif

  foreach suite, files : {'unit': unit_tests, 'contract': contract_tests, 'cassandra': cassandra_tests}
    foreach file : files
      if with_tests
        folder = fs.name(fs.parent(file))
        name = folder == layer ? fs.stem(file) : folder + '-' + fs.stem(file)
        program = executable(layer + '-' + name, file, c_args: test_args, dependencies: [test_below, below], link_depends: link_needs)
        timeout = suite == 'contract' ? 900 : 120 # on every engine, one behind the other
        # CI can run some quarters of the programs that use a node.
        quarter = suite == 'unit' ? [] : ['quarter@0@'.format(cassandra_programs.length() % 4)]
        test(layer / name, program, suite: [suite] + quarter, timeout: timeout)
        cassandra_programs += suite == 'unit' ? [] : [program]
        contract_programs += suite == 'contract' ? {layer / name: program} : {}
        if layer / name in encrypted_tests
          # In the suite `unit`, because only a long run repeats these on Cassandra.
          test(layer / name + '-encrypted', program, suite: 'unit', timeout: timeout, env: {'POSTHOUSE_TEST_ENCRYPTED': '1'})
        endif
      endif
    endforeach
  endforeach

  foreach file : fuzzers
    if fuzz
      executable(fs.stem(file), file, dependencies: below, link_args: fuzz_link_args, link_depends: link_needs)
    elif replays_corpus
      program = executable(fs.stem(file), file, c_args: test_args, dependencies: below, link_with: replay, link_depends: link_needs)
      test(layer / fs.stem(file), run_fuzz, args: ['--replay', program.full_path()], depends: program, suite: 'unit', timeout: 120)
    endif
  endforeach
endforeach

# ---- The binary ----

if fuzz
  executable('posthouse', main_source, dependencies: below)
else
  if with_tests and with_cassandra
    # Proves that the server links without the Cassandra driver, as it must in the container image.
    # The libraries go by their paths, because `link_with` would add the driver.
    layer_paths = []
    foreach library : layer_libraries
      layer_paths = [library.full_path()] + layer_paths
    endforeach
    executable(
      'posthouse-without-cassandra',
      [main_source, 'src/app/storage/cassandra_absent.c', 'src/upgrade/values_absent.c'],
      include_directories: include,
      link_args: layer_paths,
      link_depends: layer_libraries,
      dependencies: every_need,
    )
  endif
  posthouse = executable('posthouse', main_source, c_args: coverage_args, dependencies: below, link_depends: link_needs, install: true)
  docs_program = executable('posthouse-docs', docs_source, dependencies: below, link_depends: link_needs)
  install_man('man/posthouse.1', 'man/posthouse.yaml.5')
  install_data(
    'completion/posthouse.bash',
    rename: 'posthouse',
    install_dir: get_option('datadir') / 'bash-completion/completions',
  )
  install_data('completion/_posthouse', install_dir: get_option('zsh_completion_dir'))
  install_data(
    'packaging/posthouse.yaml',
    'packaging/grafana/posthouse.json',
    'packaging/prometheus/posthouse.rules.yml',
    install_dir: get_option('datadir') / 'doc/posthouse/examples',
  )
  installed_binary = get_option('prefix') / get_option('bindir') / 'posthouse'
  # Not in sbin, where it would conflict with another mail server.
  install_symlink('sendmail', pointing_to: installed_binary, install_dir: get_option('libexecdir') / 'posthouse')
  # systemd splits a command line at spaces and expands % in it.
  unit_values = {'posthouse': '"@0@"'.format(installed_binary.replace('%', '%%'))}
  # A mirror may lack files that only the server needs, and must not remove the server's sockets when it exits.
  configure_file(
    input: 'packaging/posthouse.service.in',
    output: 'posthouse-mirror.service',
    configuration: unit_values + {'description': 'mirror', 'command': 'mirror', 'check_prefix': '-', 'keeps_runtime_directory': 'yes',
                                  'backup_paths': '-/var/backups/posthouse-mirror -/var/backups/posthouse'},
    install_dir: get_option('systemd_unit_dir'),
  )
  configure_file(
    input: 'packaging/posthouse.service.in',
    output: 'posthouse.service',
    configuration: unit_values + {'description': 'mail server', 'command': 'serve', 'check_prefix': '', 'keeps_runtime_directory': 'no',
                                  'backup_paths': ''},
    install_dir: get_option('systemd_unit_dir'),
  )
  configure_file(
    input: 'packaging/posthouse-backup.service.in',
    output: 'posthouse-backup.service',
    configuration: {'posthouse': '"@0@"'.format(installed_binary.replace('%', '%%'))},
    install_dir: get_option('systemd_unit_dir'),
  )
  install_data('packaging/posthouse-backup.timer', install_dir: get_option('systemd_unit_dir'))
  if fs.exists('bench/meson.build')
    subdir('bench')
  endif
  if with_tests and with_cassandra and get_option('b_sanitize') != 'thread' and fs.exists('tests/simulation/meson.build')
    subdir('tests/simulation')
  endif
endif
