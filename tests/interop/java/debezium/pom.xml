<?xml version="1.0" encoding="UTF-8"?>
<!-- Debezium's connector for PostgreSQL, as a plugin of Kafka Connect. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>wellhead</groupId>
    <artifactId>parent</artifactId>
    <version>0</version>
    <relativePath>../../../tools/pom.xml</relativePath>
  </parent>
  <artifactId>debezium</artifactId>
  <packaging>pom</packaging>
  <dependencies>
    <dependency>
      <groupId>io.debezium</groupId>
      <artifactId>debezium-connector-postgres</artifactId>
      <version>3.8.0.Final</version>
    </dependency>
  </dependencies>
</project>
