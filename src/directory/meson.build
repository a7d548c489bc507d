# SPDX-License-Identifier: Apache-2.0

sources = files(
  'jwt.c',
  'ldap_client.c',
  'ldap_connection.c',
  'ldap_value.c',
  'oidc.c',
  'oidc_provider.c',
  'oidc_sign_in.c',
)
needs = [sodium, openssl, jose, jansson, ldap]
unit_tests = files(
  'ldap_value_test.c',
)
fuzzers = files(
  'fuzz_jwt.c',
  'fuzz_ldap_value.c',
)
