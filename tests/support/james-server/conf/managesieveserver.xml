<?xml version="1.0"?>
<!-- SPDX-License-Identifier: Apache-2.0 -->
<managesieveservers>
  <managesieveserver enabled="true">
    <jmxName>managesieve</jmxName>
    <bind>${sys:test.host}:${sys:test.port.managesieve}</bind>
    <gracefulShutdown>false</gracefulShutdown>
  </managesieveserver>
</managesieveservers>
