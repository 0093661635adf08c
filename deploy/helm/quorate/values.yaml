# docs/kubernetes.md explains the use of these values.

# Required: the name of the image, with its tag.
image: ""
imagePullPolicy: IfNotPresent
imagePullSecrets: []

# 3 tolerate one failure, 5 tolerate two. 0 pauses the cluster, and changes no members.
replicas: 3

# A Secret with the keys join-secret, admin-token and monitor-token. By default, the chart makes one.
existingSecret: ""

# The id of the cluster. With it, the pods never form a new cluster, even if all volumes are lost.
clusterId: ""

tls:
  enabled: true
  # A Secret with the keys tls.crt, tls.key and ca.crt. By default, the chart makes one.
  existingSecret: ""

encryption:
  # A Secret whose key encryption-keys has the output of quorate encryption key. It encrypts the volumes and the backups.
  existingSecret: ""

# The replicas also serve the etcd API on port 2379.
etcd: { enabled: false }

# Further names under which clients reach the cluster, for the certificate and for the Host of HTTP requests.
hosts: []
clusterDomain: cluster.local

service:
  type: ClusterIP
  annotations: {}

# Kubernetes does not allow changes of these values after the installation.
persistence:
  size: 10Gi
  # Empty: the default class.
  storageClass: ""

backups:
  # A claim that all pods can mount. Each pod writes to the folder CLUSTER_ID/POD.
  existingClaim: ""
  s3:
    # s3://BUCKET/FOLDER. Each pod adds CLUSTER_ID/POD.
    url: ""
    # Empty: AWS.
    endpoint: ""
    region: ""
    # A Secret with the keys AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.
    existingSecret: ""
  hours: 24
  keep: 7
  # Also archive all commits beside the backups, so that quorate restore can return to any time.
  archive: true
  # A new cluster starts with this backup: a path inside the claim, or s3://BUCKET/KEY.
  restore: ""

metrics:
  # Needs the Prometheus Operator.
  serviceMonitor:
    enabled: false
    interval: 15s
    labels: {}

# The heap of Node.js gets half of the memory limit, which must be 1Gi or more. A new cluster fits its limits to that heap, and its
# replicas later refuse to start with a smaller one.
resources:
  requests: { cpu: 250m, memory: 512Mi }
  limits: { memory: 2Gi }

# preferred: replicas avoid each other's nodes. required: each replica needs a node of its own.
antiAffinity: preferred
nodeAffinity: {}
nodeSelector: {}
tolerations: []
topologySpreadConstraints: []
priorityClassName: ""
podAnnotations: {}
podLabels: {}
podDisruptionBudget: { enabled: true }

podSecurityContext:
  runAsNonRoot: true
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }

# A pod serves for this time after Kubernetes has begun to take it out of the Service.
preStopSeconds: 5
minReadySeconds: 5

# Further settings of the replicas, as in quorate.yaml. For example, cache: { memory: 128 } needs a memory limit of 4Gi, and
# verify: true makes each start verify the whole state.
config: {}
extraEnv: []
extraEnvFrom: []
extraVolumes: []
extraVolumeMounts: []
