<?xml version="1.0"?>
<!-- SPDX-License-Identifier: Apache-2.0 -->
<managesieveservers>
  <managesieveserver enabled="true">
    <jmxName>managesieve</jmxName>
    <bind>127.0.0.1:${sys:test.port.managesieve}</bind>
    <gracefulShutdown>false</gracefulShutdown>
  </managesieveserver>
</managesieveservers>
