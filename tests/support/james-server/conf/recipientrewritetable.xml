<?xml version="1.0"?>
<!-- SPDX-License-Identifier: Apache-2.0 -->
<recipientrewritetable>
  <recursiveMapping>true</recursiveMapping>
  <mappingLimit>10</mappingLimit>
</recipientrewritetable>
