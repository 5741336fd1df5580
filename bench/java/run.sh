#!/usr/bin/env bash
# Builds and runs the benchmark of the Java client. Arguments: the number of rounds (3), and the seconds of one measurement (2).
# With BASELINE=COMMIT, it compares the client with that commit's instead of with other libraries.
set -euo pipefail
cd "$(dirname "$0")/../.."

out=$PWD/bin/bench-java
rm -rf "$out"
mvn -B -q -f bench/java/pom.xml validate dependency:copy-dependencies -DexcludeGroupIds=ch.qos.logback -DoutputDirectory="$out/lib"

# build NAME CLASS_PATH SOURCE... writes $out/NAME.jar.
build() {
    javac --release 25 -proc:none -XDstringConcat=inline -cp "$2" -d "$out/$1" "${@:3}"
    jar --create --file "$out/$1.jar" -C "$out/$1" .
}

sources=clients/java/holdfast/src/main/java/holdfast
build client "$out/lib/*" "$sources"/*.java
build bench "$out/client.jar:$out/lib/*" bench/java/*.java
clients=("$out/client.jar")
if [[ -n ${BASELINE:-} ]]; then
    git archive "$BASELINE" "$sources" | tar -x -C "$out"
    build baseline "$out/lib/*" "$out/$sources"/*.java
    clients+=("$out/baseline.jar")
fi
exec java -cp "$out/bench.jar:$out/lib/*" Compare "$PWD/bin/holdfastd" "$out" "${1:-3}" "${2:-2}" "${clients[@]}"
