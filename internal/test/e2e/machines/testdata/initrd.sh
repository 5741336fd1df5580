#!/usr/bin/env bash
# initrd.sh DIR KERNEL_DIR HOLDFASTD writes DIR/initrd. Each line of stdin has the settings of one node.
set -euo pipefail
root=$1/root
mkdir -p "$root"/{bin,data,dev,lib/modules,modules,proc}
cp "$(dirname "$0")/init" "$root/"
cp "$(command -v busybox)" "$3" "$root/bin/"
cat >"$root/nodes"
find "$2/" \( -name 'virtio*.ko*' -o -name '*failover.ko*' \) -exec cp -t "$root/modules" {} +
cd "$root"
find . | busybox cpio -o -H newc >../initrd
