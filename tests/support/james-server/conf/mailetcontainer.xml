<?xml version="1.0"?>
<!-- SPDX-License-Identifier: Apache-2.0 -->
<!-- Local delivery only. Mail for other domains is kept in the repository "outside", where a test can read it. -->
<mailetcontainer enableJmx="false">
  <context><postmaster>postmaster@example.org</postmaster></context>
  <spooler><threads>8</threads><errorRepository>memory://error/</errorRepository></spooler>
  <processors>
    <processor state="root" enableJmx="false">
      <mailet match="All" class="ToProcessor"><processor>transport</processor></mailet>
    </processor>
    <processor state="error" enableJmx="false">
      <mailet match="All" class="ToRepository"><repositoryPath>memory://error/</repositoryPath></mailet>
    </processor>
    <processor state="transport" enableJmx="false">
      <mailet match="All" class="RemoveMimeHeader"><name>bcc</name></mailet>
      <mailet match="All" class="RecipientRewriteTable"><errorProcessor>error</errorProcessor></mailet>
      <mailet match="RecipientIsLocal" class="VacationMailet"/>
      <mailet match="RecipientIsLocal" class="Sieve"/>
      <mailet match="RecipientIsLocal" class="AddDeliveredToHeader"/>
      <mailet match="RecipientIsLocal" class="LocalDelivery"/>
      <mailet match="All" class="ToRepository"><repositoryPath>memory://outside/</repositoryPath></mailet>
    </processor>
  </processors>
</mailetcontainer>
