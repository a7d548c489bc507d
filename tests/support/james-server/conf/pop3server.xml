<?xml version="1.0"?>
<!-- SPDX-License-Identifier: Apache-2.0 -->
<pop3servers>
  <pop3server enabled="true">
    <jmxName>pop3</jmxName>
    <bind>${sys:test.host}:${sys:test.port.pop3}</bind>
    <handlerchain><handler class="org.apache.james.pop3server.core.CoreCmdHandlerLoader"/></handlerchain>
    <gracefulShutdown>false</gracefulShutdown>
  </pop3server>
</pop3servers>
