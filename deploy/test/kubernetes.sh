# Runs a command against a Kubernetes of one node, which stores its objects in Quorate. run.sh starts it in namespaces of its own.
set -euo pipefail
export STATE=$WORK/kubernetes NODE_ADDRESS=10.200.0.1 no_proxy='*' NO_PROXY='*'
export KUBECONFIG=$STATE/kubeconfig KUBECACHEDIR=$STATE/cache HELM_CACHE_HOME=$STATE/cache
quorate=$PWD/packages/node/.run/bundle/bin.mjs
rm -rf "$STATE" && mkdir -p "$STATE"/{logs,cni} && pushd "$STATE" >/dev/null
daemon() { "$@" >"logs/$1.log" 2>&1 </dev/null & }
await() {
  local end=$((SECONDS + 900))
  until "$@" >/dev/null 2>&1; do
    [ $SECONDS -lt $end ] || { echo "timed out: $*; see $STATE/logs" >&2 && exit 1; }
    sleep 1
  done
}

hostname node
for folder in /run /var/lib /var/log /opt; do mount -t tmpfs tmpfs $folder; done
# The kubelet demands these settings of the kernel. It reads private copies, so the machine stays as it is.
for setting in vm/overcommit_memory=1 kernel/panic=10 kernel/panic_on_oops=1; do
  copy=$(mktemp -p /run) && echo "${setting#*=}" >"$copy" && mount --bind "$copy" "/proc/sys/${setting%=*}"
done
mount --make-rshared /
ip link set lo up
ip link add cni0 address 02:00:00:00:00:01 up type bridge
ip address add $NODE_ADDRESS/24 dev cni0
ip route add 10.96.0.0/24 dev cni0

cat >containerd.toml <<END
version = 2
root = "$STATE/containerd"
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/pause:test"
disable_cgroup = true
disable_apparmor = true
restrict_oom_score_adj = true
cni = { bin_dir = "/usr/lib/cni", conf_dir = "$STATE/cni" }
END
cat >cni/pods.conflist <<END
{ "cniVersion": "0.4.0", "name": "pods", "plugins": [{ "type": "bridge", "bridge": "cni0", "isGateway": true, "hairpinMode": true,
  "ipam": { "type": "host-local", "subnet": "10.200.0.0/24", "routes": [{ "dst": "10.96.0.0/24" }] } }] }
END
cat >kubelet.yaml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
authentication: { anonymous: { enabled: true }, webhook: { enabled: false } }
authorization: { mode: AlwaysAllow }
clusterDNS: [$NODE_ADDRESS]
clusterDomain: cluster.local
resolvConf: ""
cgroupsPerQOS: false
enforceNodeAllocatable: []
failCgroupV1: false
failSwapOn: false
protectKernelDefaults: true
makeIPTablesUtilChains: false
localStorageCapacityIsolation: false
evictionHard: { memory.available: 1Mi }
imageGCHighThresholdPercent: 100
volumePluginDir: $STATE/plugins
END
cat >proxy.yaml <<END
apiVersion: kubeproxy.config.k8s.io/v1alpha1
kind: KubeProxyConfiguration
clientConnection: { kubeconfig: $KUBECONFIG }
mode: nftables
clusterCIDR: 10.200.0.0/24
oomScoreAdj: 0
conntrack: { maxPerCore: 0, tcpEstablishedTimeout: 0s, tcpCloseWaitTimeout: 0s }
END
# Most installations cache names for 30 s.
cat >Corefile <<END
cluster.local:53 {
  bind $NODE_ADDRESS
  kubernetes {
    kubeconfig $KUBECONFIG
    ttl 30
  }
  cache 30
}
END
token=$(openssl rand -hex 16)
echo "$token,admin,1,system:masters" >tokens.csv
openssl genrsa -out accounts.key 2048 2>/dev/null
kubectl config set-cluster test --server https://$NODE_ADDRESS:6443 --certificate-authority "$STATE/certs/apiserver.crt" >/dev/null
kubectl config set-credentials test --token "$token" >/dev/null
kubectl config set-context test --cluster test --user test >/dev/null
kubectl config use-context test >/dev/null

daemon containerd --config containerd.toml
# The steps of docs/etcd-kubernetes.md, on one machine.
node "$quorate" init --members a=127.0.0.1:9001,b=127.0.0.1:9002,c=127.0.0.1:9003 --dir /run/store --secure --etcd >/dev/null
for name in a b c; do
  node "$quorate" start --config /run/store/$name/quorate.yaml >logs/store-$name.log 2>&1 </dev/null &
done
replica=$!
QUORATE_URL=https://127.0.0.1:8001 QUORATE_CACERT=/run/store/ca.crt QUORATE_TOKEN=$(cat /run/store/admin.token) \
  await node "$quorate" call USER.SET kubernetes +@etcd
node "$quorate" certificate client kubernetes --authority /run/store >/dev/null
daemon kube-apiserver --etcd-servers https://127.0.0.1:2379,https://127.0.0.1:2380,https://127.0.0.1:2381 \
  --etcd-cafile /run/store/ca.crt --etcd-certfile kubernetes.crt --etcd-keyfile kubernetes.key \
  --advertise-address $NODE_ADDRESS --cert-dir certs \
  --token-auth-file tokens.csv --authorization-mode RBAC --service-cluster-ip-range 10.96.0.0/24 \
  --kubelet-preferred-address-types InternalIP --service-account-issuer https://test.invalid \
  --service-account-key-file accounts.key --service-account-signing-key-file accounts.key
await ctr version
for image in pause quorate patch; do ctr -n k8s.io images import "$WORK/$image.tar" >/dev/null; done
await kubectl get --raw /readyz
daemon kube-controller-manager --kubeconfig kubeconfig --leader-elect=false --secure-port 0 --node-monitor-grace-period 10m \
  --root-ca-file certs/apiserver.crt --service-account-private-key-file accounts.key --flex-volume-plugin-dir plugins
daemon kube-scheduler --kubeconfig kubeconfig --leader-elect=false --secure-port 0
daemon kubelet --config kubelet.yaml --kubeconfig kubeconfig --root-dir "$STATE/kubelet" --node-ip $NODE_ADDRESS --oom-score-adj 0
kubelet=$!
# The cgroups of containers are not part of a namespace, and only runc removes them.
remove_containers() {
  local runc=(runc --root /run/containerd/runc/k8s.io)
  disown -a && kill -9 $kubelet
  for id in $("${runc[@]}" list -q 2>/dev/null); do "${runc[@]}" delete -f "$id"; done
}
trap remove_containers EXIT
daemon kube-proxy --config proxy.yaml
daemon coredns -conf Corefile
await kubectl wait --for condition=Ready node/node --timeout 5s
await kubectl get serviceaccount default
# All pods start while a replica of the store is dead.
disown $replica && kill -9 $replica

popd >/dev/null
"$@"
