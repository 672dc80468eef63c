<?xml version="1.0" encoding="UTF-8"?>
<!-- Apache Kafka, its tools and Kafka Streams for `make compare`. They also bring the Jackson that
     Measure.java uses. common.py copies the jars into build/compare. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>wellhead</groupId>
    <artifactId>parent</artifactId>
    <version>0</version>
    <relativePath>../../../tests/tools/pom.xml</relativePath>
  </parent>
  <artifactId>compare</artifactId>
  <packaging>pom</packaging>
  <dependencies>
    <!-- It comes first, so that Maven takes its version of slf4j-api. -->
    <dependency>
      <groupId>org.slf4j</groupId>
      <artifactId>slf4j-simple</artifactId>
      <version>2.0.20</version>
    </dependency>
    <dependency>
      <groupId>org.apache.kafka</groupId>
      <artifactId>kafka-streams</artifactId>
      <version>4.4.0</version>
    </dependency>
    <dependency>
      <groupId>org.apache.kafka</groupId>
      <artifactId>kafka_2.13</artifactId>
      <version>4.4.0</version>
    </dependency>
    <dependency>
      <groupId>org.apache.kafka</groupId>
      <artifactId>kafka-tools</artifactId>
      <version>4.4.0</version>
    </dependency>
  </dependencies>
</project>
