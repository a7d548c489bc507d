<?xml version="1.0"?>
<!-- SPDX-License-Identifier: Apache-2.0 -->
<mailrepositorystore>
  <defaultProtocol>memory</defaultProtocol>
  <mailrepositories>
    <mailrepository class="org.apache.james.mailrepository.memory.MemoryMailRepository">
      <protocols><protocol>memory</protocol></protocols>
    </mailrepository>
  </mailrepositories>
</mailrepositorystore>
