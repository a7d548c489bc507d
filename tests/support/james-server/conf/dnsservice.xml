<?xml version="1.0"?>
<!-- SPDX-License-Identifier: Apache-2.0 -->
<!-- The tests need no DNS. This keeps James from asking the machine's resolver. -->
<dnsservice>
  <servers><server>127.0.0.1</server></servers>
  <autodiscover>false</autodiscover>
</dnsservice>
