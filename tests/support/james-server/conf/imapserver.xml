<?xml version="1.0"?>
<!-- SPDX-License-Identifier: Apache-2.0 -->
<imapservers>
  <imapserver enabled="true">
    <jmxName>imap</jmxName>
    <bind>${sys:test.host}:${sys:test.port.imap}</bind>
    <plainAuthDisallowed>false</plainAuthDisallowed>
    <auth><requireSSL>false</requireSSL><plainAuthEnabled>true</plainAuthEnabled></auth>
    <gracefulShutdown>false</gracefulShutdown>
  </imapserver>
</imapservers>
