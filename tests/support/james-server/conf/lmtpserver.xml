<?xml version="1.0"?>
<!-- SPDX-License-Identifier: Apache-2.0 -->
<lmtpservers>
  <lmtpserver enabled="true">
    <jmxName>lmtp</jmxName>
    <bind>${sys:test.host}:${sys:test.port.lmtp}</bind>
    <helloName autodetect="false">james.example.org</helloName>
    <handlerchain><handler class="org.apache.james.lmtpserver.CoreCmdHandlerLoader"/></handlerchain>
    <gracefulShutdown>false</gracefulShutdown>
  </lmtpserver>
</lmtpservers>
