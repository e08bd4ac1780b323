<!-- The jars of the broker that `.ci/nightly kafka` tests against. The consumer's README names its version. -->
<project>
  <modelVersion>4.0.0</modelVersion>
  <groupId>cookbook</groupId>
  <artifactId>broker</artifactId>
  <version>0</version>
  <dependencies>
    <dependency>
      <groupId>org.apache.kafka</groupId>
      <artifactId>kafka_2.13</artifactId>
      <version>4.4.0</version>
    </dependency>
    <!-- Without a logger, a broker that cannot start does not say why. -->
    <dependency>
      <groupId>org.slf4j</groupId>
      <artifactId>slf4j-simple</artifactId>
      <version>1.7.36</version>
    </dependency>
  </dependencies>
</project>
