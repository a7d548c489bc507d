<?xml version="1.0"?>
<!-- SPDX-License-Identifier: Apache-2.0 -->
<configuration>
  <appender name="OUT" class="ch.qos.logback.core.ConsoleAppender">
    <encoder><pattern>%date{ISO8601} %-5level %logger{0} - %msg%n</pattern></encoder>
  </appender>
  <logger name="org.apache.james.GuiceJamesServer" level="INFO"/>
  <root level="WARN"><appender-ref ref="OUT"/></root>
</configuration>
