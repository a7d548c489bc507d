<?xml version="1.0"?>
<!-- SPDX-License-Identifier: Apache-2.0 -->
<smtpservers>
  <smtpserver enabled="true">
    <jmxName>smtp</jmxName>
    <bind>${sys:test.host}:${sys:test.port.smtp}</bind>
    <helloName autodetect="false">james.example.org</helloName>
    <authorizedAddresses>127.0.0.0/8</authorizedAddresses>
    <verifyIdentity>false</verifyIdentity>
    <handlerchain><handler class="org.apache.james.smtpserver.CoreCmdHandlerLoader"/></handlerchain>
    <gracefulShutdown>false</gracefulShutdown>
  </smtpserver>
</smtpservers>
