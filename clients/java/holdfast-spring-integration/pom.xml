<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>holdfast</groupId>
    <artifactId>holdfast-parent</artifactId>
    <version>0.2.2</version>
  </parent>
  <artifactId>holdfast-spring-integration</artifactId>
  <name>Holdfast for Spring Integration</name>
  <description>A lock registry for Spring Integration 6.5 and 7.</description>

  <dependencies>
    <dependency>
      <groupId>holdfast</groupId>
      <artifactId>holdfast</artifactId>
      <version>${project.version}</version>
    </dependency>
    <dependency>
      <groupId>org.springframework.integration</groupId>
      <artifactId>spring-integration-core</artifactId>
      <version>6.5.10</version>
      <scope>provided</scope>
    </dependency>
  </dependencies>
</project>
