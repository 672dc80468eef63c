<?xml version="1.0" encoding="UTF-8"?>
<!-- PostgreSQL's JDBC driver and a JSON library, for JdbcClient.java. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>wellhead</groupId>
    <artifactId>parent</artifactId>
    <version>0</version>
    <relativePath>../../../tools/pom.xml</relativePath>
  </parent>
  <artifactId>jdbc</artifactId>
  <packaging>pom</packaging>
  <dependencies>
    <dependency>
      <groupId>org.postgresql</groupId>
      <artifactId>postgresql</artifactId>
      <version>42.7.15</version>
    </dependency>
    <dependency>
      <groupId>com.google.code.gson</groupId>
      <artifactId>gson</artifactId>
      <version>2.15.0</version>
    </dependency>
  </dependencies>
</project>
