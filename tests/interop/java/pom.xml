<?xml version="1.0" encoding="UTF-8"?>
<!-- The jars of Apache Kafka that the interop tests run: its tools, its clients and its server.
     jvm.py selects the version. slf4j-simple prints their log lines to standard error. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>wellhead</groupId>
    <artifactId>parent</artifactId>
    <version>0</version>
    <relativePath>../../tools/pom.xml</relativePath>
  </parent>
  <artifactId>interop</artifactId>
  <packaging>pom</packaging>
  <properties>
    <kafka.version>4.3.1</kafka.version>
  </properties>
  <dependencies>
    <!-- It comes first, so that Maven takes its version of slf4j-api. -->
    <dependency>
      <groupId>org.slf4j</groupId>
      <artifactId>slf4j-simple</artifactId>
      <version>2.0.20</version>
    </dependency>
    <dependency>
      <groupId>org.apache.kafka</groupId>
      <artifactId>kafka_2.13</artifactId>
      <version>${kafka.version}</version>
    </dependency>
    <dependency>
      <groupId>org.apache.kafka</groupId>
      <artifactId>kafka-tools</artifactId>
      <version>${kafka.version}</version>
    </dependency>
    <dependency>
      <groupId>org.apache.kafka</groupId>
      <artifactId>kafka-streams</artifactId>
      <version>${kafka.version}</version>
    </dependency>
  </dependencies>
</project>
