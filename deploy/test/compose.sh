# Runs a command against Podman, which serves the API of Docker. run.sh starts it in namespaces of its own.
set -euo pipefail
export STATE=$WORK/compose DOCKER_HOST=unix:///run/podman.sock no_proxy='*' NO_PROXY='*'
export CONTAINERS_CONF=$STATE/containers.conf
rm -rf "$STATE" "$WORK"/images/{volumes,libpod} && mkdir -p "$STATE"
for folder in /run /var/lib /dev/shm; do mount -t tmpfs tmpfs $folder; done
ip link set lo up

cat >"$CONTAINERS_CONF" <<END
[containers]
cgroups = "no-conmon"
default_ulimits = ["nofile=4096:4096", "nproc=4096:4096"]
[network]
network_backend = "netavark"
network_config_dir = "$STATE/networks"
[engine]
runtime = "runc"
cgroup_manager = "cgroupfs"
events_logger = "file"
END
# The containers stay inside the cgroups and the limits of the caller.
{
  echo "services:"
  for service in secrets a b c proxy balancer prometheus; do
    echo "  $service: { cgroup_parent: ., ulimits: { nofile: { soft: 4096, hard: 4096 }, nproc: { soft: 4096, hard: 4096 } } }"
  done
} >"$STATE/limits.yaml"

storage=(--root "$WORK/images" --runroot "$WORK/images-run")
images() { buildah "${storage[@]}" "$@"; }
# Stand-ins for the official images, with the same paths and users.
stand_in() { # IMAGE USER PROGRAM ARGUMENTS
  local container file
  images inspect --type image "localhost/$1" >/dev/null 2>&1 && return
  container=$(images from --pull-never localhost/base)
  images copy -q "$container" "$3" "/usr/local/bin/$1"
  for file in $(ldd "$3" 2>/dev/null | grep -oP '=> \K/\S+'); do
    images copy -q "$container" "$(realpath "$file")" "/opt/libraries/$(basename "$file")"
  done
  images run --isolation chroot "$container" install -d -o "$2" "/$1"
  images config --user "$2" --workingdir "/$1" --env LD_LIBRARY_PATH=/opt/libraries --cmd "$1 $4" "$container"
  images commit -q --rm "$container" "localhost/$1"
} >/dev/null
stand_in haproxy 99 "$(command -v haproxy)" "-W -db -f /usr/local/etc/haproxy/haproxy.cfg"
stand_in prometheus 65534 "$WORK/prometheus/bin/prometheus" "--config.file=/etc/prometheus/prometheus.yml"
export HAPROXY_IMAGE=localhost/haproxy PROMETHEUS_IMAGE=localhost/prometheus

trap 'podman "${storage[@]}" rm --all --force --time 0 >/dev/null 2>&1' EXIT
podman "${storage[@]}" system service --time 0 $DOCKER_HOST >"$STATE/podman.log" 2>&1 &
until [ -S /run/podman.sock ]; do kill -0 $! && sleep 0.2 || exit 1; done
"$@"
