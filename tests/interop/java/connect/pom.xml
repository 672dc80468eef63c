<?xml version="1.0" encoding="UTF-8"?>
<!-- Kafka Connect and MirrorMaker 2. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>wellhead</groupId>
    <artifactId>parent</artifactId>
    <version>0</version>
    <relativePath>../../../tools/pom.xml</relativePath>
  </parent>
  <artifactId>connect</artifactId>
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
      <artifactId>connect-runtime</artifactId>
      <version>${kafka.version}</version>
    </dependency>
    <dependency>
      <groupId>org.apache.kafka</groupId>
      <artifactId>connect-mirror</artifactId>
      <version>${kafka.version}</version>
    </dependency>
  </dependencies>
</project>
