<?xml version="1.0"?>
<!-- SPDX-License-Identifier: Apache-2.0 -->
<usersrepository name="LocalUsers">
  <algorithm>${sys:test.algorithm}</algorithm>
  <enableVirtualHosting>${sys:test.virtual.hosting}</enableVirtualHosting>
</usersrepository>
