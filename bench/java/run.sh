#!/usr/bin/env bash
# Builds and runs the benchmark of the Java client. Arguments: the number of rounds (3), and the seconds of one measurement (2).
set -euo pipefail
cd "$(dirname "$0")/../.."

out=$PWD/bin/bench-java
rm -rf "$out"
mvn -B -q -f bench/java/pom.xml dependency:copy-dependencies -DexcludeGroupIds=ch.qos.logback -DoutputDirectory="$out/lib"
javac -proc:none -XDstringConcat=inline -cp "$out/lib/*" -d "$out/classes" clients/java/holdfast/src/main/java/holdfast/*.java bench/java/*.java
jar --create --file "$out/bench.jar" -C "$out/classes" .
exec java -cp "$out/bench.jar:$out/lib/*" Compare "$PWD/bin/holdfastd" "$out" "${1:-3}" "${2:-2}"
