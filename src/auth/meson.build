# SPDX-License-Identifier: Apache-2.0

sources = files(
  'access.c',
  'auth.c',
  'conn_login.c',
  'credential/app_passwords.c',
  'credential/second_factor.c',
  'credential/tokens.c',
  'credential/totp.c',
  'credential/user_tokens.c',
  'credential/valid_after.c',
  'credential/web_sessions.c',
  'credential_cache.c',
  'delay.c',
  'delegated.c',
  'grant.c',
  'login.c',
  'password/crypt_hash.c',
  'password/foreign_hash.c',
  'password/james_password.c',
  'password/password.c',
  'password/user_import.c',
  'password/user_password.c',
  'roles.c',
  'sasl/base64.c',
  'sasl/sasl.c',
  'sasl/sasl_bearer.c',
  'sasl/scram.c',
  'support.c',
  'support_login.c',
  'throttle.c',
)
needs = [sodium, dependency('libxcrypt'), dependency('libargon2'), openssl]
unit_tests = files(
  'credential/totp_test.c',
  'credential_cache_test.c',
  'delay_test.c',
  'password/james_password_test.c',
  'password/password_test.c',
  'sasl/base64_test.c',
  'sasl/sasl_test.c',
  'sasl/scram_test.c',
  'support_login_test.c',
  'throttle_test.c',
)
contract_tests = files(
  'accounts_test.c',
  'last_login_test.c',
  'login_limits_test.c',
  'login_test.c',
)
test_support = files('test_logins.c')
fuzzers = files(
  'credential/fuzz_totp.c',
  'password/fuzz_foreign_hash.c',
  'password/fuzz_james_password.c',
  'sasl/fuzz_sasl.c',
  'sasl/fuzz_sasl_bearer.c',
)
