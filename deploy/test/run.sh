#!/usr/bin/env bash
# Tests the image in a real orchestrator, without Docker and without a registry. Usage: run.sh kubernetes|compose
#
# Needs root on Linux, micromamba, and the Debian packages of packages.txt. Programs and the base image stay in .campaign/deploy.
# With KEEP_IMAGE=1, the image of the last run is used again.
set -euo pipefail
cd "$(dirname "$0")/../.."
export WORK=$PWD/.campaign/deploy
export PATH=$WORK/tools/bin:$PATH
mapfile -t packages <deploy/test/packages.txt
added_bytes_max=100000000

fail() { echo "$*" >&2 && exit 1; }
[ "$(id -u)" = 0 ] || fail "this test creates namespaces and mounts; run it as root, on a machine without other containers"
dpkg -s "${packages[@]}" >/dev/null 2>&1 || fail "programs are missing; run: .ci/install containers"

conda() { [ -d "$WORK/$1/bin" ] || micromamba create -q -y -p "$WORK/$1" -c conda-forge "${@:2}"; } # FOLDER PACKAGES
conda tools kubernetes-{server,node,client}=1.34.3 kubernetes-helm=4.2.0 coredns=1.8.4 docker-compose
conda node nodejs=26
[ "$1" != compose ] || conda prometheus prometheus

images() { buildah --root "$WORK/images" --runroot "$WORK/images-run" "$@"; }
save() { rm -f "$WORK/$1.tar" && images push -q "localhost/$1" "docker-archive:$WORK/$1.tar:localhost/$1:test"; }
bytes_of() { # IMAGE
  local container && container=$(images from --pull-never "$1")
  du -sb "$(images mount "$container")" | cut -f1
  images rm "$container" >/dev/null
}

# Stands in for the official image of Node.js: a minimal Debian with the same release.
build_base() {
  local container
  [ -s "$WORK/debian.tar" ] || mmdebstrap --quiet --variant=essential bookworm "$WORK/debian.tar"
  container=$(images from scratch)
  images add -q "$container" "$WORK/debian.tar" /
  for folder in bin lib; do images copy -q "$container" "$WORK/node/$folder" "/opt/node/$folder"; done
  images config --env PATH=/usr/local/bin:/opt/node/bin:/usr/bin:/bin "$container"
  images commit -q --rm "$container" localhost/base
  # The first process of each pod.
  container=$(images from scratch)
  images copy -q "$container" "$(command -v catatonit)" /pause
  images config --entrypoint '["/pause", "-P"]' "$container"
  images commit -q --rm "$container" localhost/pause
  save pause
} >/dev/null

build_image() {
  npm run -s build >/dev/null
  images build --isolation chroot --pull-never --format docker --build-arg BASE=localhost/base -f deploy/image/Dockerfile -q \
    -t localhost/quorate dist/image >/dev/null
  images rmi --prune >/dev/null
  save quorate
  build_patch
}

# Stands in for a patch release: the same program with another hash of its counts.
build_patch() {
  local container counts
  counts=$(node -e 'import("./scripts/build/counted.ts").then(({ hashOfCounts }) => console.log(hashOfCounts()))')
  container=$(images from --pull-never localhost/quorate)
  grep -rlZF "$counts" "$(images mount "$container")/opt/quorate" | xargs -0 sed -i "s/$counts/0123456789abcdef/g"
  images commit -q --rm --format docker "$container" localhost/patch
  save patch
} >/dev/null

[ -s "$WORK/pause.tar" ] || build_base
[ -n "${KEEP_IMAGE:-}" ] && [ -s "$WORK/quorate.tar" ] || build_image
added=$(($(bytes_of localhost/quorate) - $(bytes_of localhost/base)))
[ $added -le $added_bytes_max ] || fail "the image adds $added bytes to its base; the limit is $added_bytes_max"
echo "ok   the image builds, and adds $((added / 1000000)) MB to its base"

# Builds the command that kubernetes.sh starts.
npm run -s quorate -- --version >/dev/null

# When the first process of the new namespaces ends, all their processes, mounts and addresses end too.
exec unshare --net --mount --uts --ipc --pid --fork --kill-child --mount-proc \
  bash "deploy/test/$1.sh" node --conditions=@quorate/source --import ./scripts/loader.mjs "deploy/test/$1.ts"
