<?xml version="1.0"?>
<!-- SPDX-License-Identifier: Apache-2.0 -->
<domainlist>
  <autodetect>false</autodetect>
  <autodetectIP>false</autodetectIP>
  <defaultDomain>example.org</defaultDomain>
</domainlist>
