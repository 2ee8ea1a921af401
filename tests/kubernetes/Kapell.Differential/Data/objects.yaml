# Valid objects of each kind. Each field that stands here is changed, and each other field of its schema is added. The program makes the
# request of the CertificateSigningRequest.
apiVersion: v1
kind: ConfigMap
metadata:
  name: a
  labels: { a: b }
  annotations: { a: b }
  finalizers: [example.org/a]
  ownerReferences: [{ apiVersion: v1, kind: Pod, name: a, uid: a, controller: true }]
data: { a: b }
binaryData: { b: YQ== }
immutable: true
---
apiVersion: v1
kind: Secret
metadata: { name: a }
type: Opaque
data: { a: YQ== }
---
apiVersion: v1
kind: Secret
metadata: { name: a }
type: kubernetes.io/tls
data: { tls.crt: "", tls.key: "" }
---
apiVersion: v1
kind: Secret
metadata: { name: a }
type: kubernetes.io/dockerconfigjson
data: { .dockerconfigjson: e30= }
---
apiVersion: v1
kind: Secret
metadata: { name: a }
type: kubernetes.io/basic-auth
data: { username: YQ== }
---
apiVersion: v1
kind: ServiceAccount
metadata: { name: a }
secrets: [{ name: a }]
imagePullSecrets: [{ name: a }]
automountServiceAccountToken: false
---
apiVersion: v1
kind: Namespace
metadata: { name: a }
spec: { finalizers: [kubernetes] }
---
apiVersion: v1
kind: Node
metadata: { name: a }
spec:
  podCIDR: 10.1.0.0/24
  podCIDRs: [10.1.0.0/24]
  providerID: a://b
  taints: [{ key: a, value: b, effect: NoSchedule }]
---
apiVersion: v1
kind: Endpoints
metadata: { name: a }
subsets:
- addresses: [{ ip: 10.0.0.9, hostname: a, nodeName: a }]
  notReadyAddresses: [{ ip: 10.0.0.8 }]
  ports: [{ name: a, port: 80, protocol: TCP, appProtocol: http }]
---
apiVersion: v1
kind: Event
metadata: { name: a, namespace: default }
involvedObject: { kind: Pod, name: a, namespace: default }
reason: A
message: a
type: Normal
source: { component: a }
---
apiVersion: events.k8s.io/v1
kind: Event
metadata: { name: a, namespace: default }
regarding: { kind: Pod, name: a, namespace: default }
eventTime: "2026-01-02T03:04:05.000000Z"
reason: A
action: A
note: a
type: Normal
reportingController: example.org/a
reportingInstance: a
---
apiVersion: v1
kind: LimitRange
metadata: { name: a }
spec:
  limits:
  - { type: Container, max: { cpu: "2" }, min: { cpu: 100m }, default: { cpu: "1" }, defaultRequest: { cpu: 500m }, maxLimitRequestRatio: { cpu: "4" } }
  - { type: Pod, max: { memory: 1Gi } }
  - { type: PersistentVolumeClaim, max: { storage: 1Gi } }
---
apiVersion: v1
kind: ResourceQuota
metadata: { name: a }
spec:
  hard: { pods: "4", requests.cpu: "1" }
  scopes: [NotTerminating]
---
apiVersion: v1
kind: ResourceQuota
metadata: { name: a }
spec:
  hard: { pods: "4", requests.cpu: "1", requests.storage: 1Gi, count/deployments.apps: "1", services: "2" }
---
apiVersion: v1
kind: ResourceQuota
metadata: { name: a }
spec:
  hard: { pods: "4" }
  scopeSelector: { matchExpressions: [{ scopeName: PriorityClass, operator: In, values: [a] }] }
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: { name: a }
spec:
  accessModes: [ReadWriteOnce]
  resources: { requests: { storage: 1Gi }, limits: { storage: 2Gi } }
  storageClassName: a
  volumeMode: Filesystem
  volumeName: a
  selector: { matchLabels: { a: b }, matchExpressions: [{ key: a, operator: In, values: [b] }] }
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: { name: a }
spec:
  accessModes: [ReadWriteOnce]
  resources: { requests: { storage: 1Gi } }
  dataSource: { apiGroup: snapshot.storage.k8s.io, kind: VolumeSnapshot, name: a }
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: { name: a }
spec:
  accessModes: [ReadWriteOnce]
  resources: { requests: { storage: 1Gi } }
  dataSourceRef: { kind: PersistentVolumeClaim, name: b }
---
apiVersion: v1
kind: PersistentVolume
metadata: { name: a }
spec:
  accessModes: [ReadWriteOnce]
  capacity: { storage: 1Gi }
  hostPath: { path: /a, type: Directory }
  persistentVolumeReclaimPolicy: Retain
  storageClassName: a
  volumeMode: Filesystem
  mountOptions: [ro]
  claimRef: { kind: PersistentVolumeClaim, name: a, namespace: default }
  nodeAffinity: { required: { nodeSelectorTerms: [{ matchExpressions: [{ key: a, operator: In, values: [b] }] }] } }
---
apiVersion: v1
kind: PersistentVolume
metadata: { name: a }
spec:
  accessModes: [ReadWriteOnce]
  capacity: { storage: 1Gi }
  local: { path: /a }
  nodeAffinity: { required: { nodeSelectorTerms: [{ matchExpressions: [{ key: a, operator: In, values: [b] }] }] } }
---
apiVersion: v1
kind: PersistentVolume
metadata: { name: a }
spec:
  accessModes: [ReadWriteOnce]
  capacity: { storage: 1Gi }
  csi:
    driver: a.example.org
    volumeHandle: a
    fsType: ext4
    nodeStageSecretRef: { name: a, namespace: b }
    controllerExpandSecretRef: { name: a, namespace: b }
---
apiVersion: v1
kind: PersistentVolume
metadata: { name: a }
spec: { accessModes: [ReadWriteMany], capacity: { storage: 1Gi }, nfs: { server: a, path: /a } }
---
apiVersion: v1
kind: PersistentVolume
metadata: { name: a }
spec: { accessModes: [ReadWriteOnce], capacity: { storage: 1Gi }, iscsi: { targetPortal: a, iqn: "iqn.2001-04.com.example:a", lun: 0, secretRef: { name: a, namespace: b } } }
---
apiVersion: v1
kind: PersistentVolume
metadata: { name: a }
spec: { accessModes: [ReadWriteOnce], capacity: { storage: 1Gi }, fc: { targetWWNs: [a], lun: 0 } }
---
apiVersion: v1
kind: Pod
metadata: { name: a }
spec:
  restartPolicy: OnFailure
  terminationGracePeriodSeconds: 10
  activeDeadlineSeconds: 10
  dnsPolicy: ClusterFirst
  dnsConfig: { nameservers: [10.0.0.1], searches: [a.b], options: [{ name: ndots, value: "2" }] }
  nodeSelector: { a: b }
  nodeName: a
  hostname: a
  subdomain: a
  hostAliases: [{ ip: 10.0.0.1, hostnames: [a] }]
  schedulerName: a
  serviceAccountName: a
  automountServiceAccountToken: false
  enableServiceLinks: true
  shareProcessNamespace: true
  imagePullSecrets: [{ name: a }]
  readinessGates: [{ conditionType: a }]
  tolerations: [{ key: a, operator: Equal, value: b, effect: NoExecute, tolerationSeconds: 3 }]
  topologySpreadConstraints:
  - { maxSkew: 1, topologyKey: a, whenUnsatisfiable: DoNotSchedule, minDomains: 1, labelSelector: { matchLabels: { a: b } }, nodeAffinityPolicy: Honor }
  securityContext:
    runAsUser: 1
    runAsGroup: 1
    runAsNonRoot: true
    fsGroup: 1
    fsGroupChangePolicy: Always
    supplementalGroups: [1]
    sysctls: [{ name: net.ipv4.ip_forward, value: "1" }]
    seccompProfile: { type: Localhost, localhostProfile: a }
  affinity:
    nodeAffinity:
      requiredDuringSchedulingIgnoredDuringExecution:
        nodeSelectorTerms:
        - matchExpressions: [{ key: a, operator: Gt, values: ["1"] }]
          matchFields: [{ key: metadata.name, operator: In, values: [a] }]
      preferredDuringSchedulingIgnoredDuringExecution:
      - { weight: 1, preference: { matchExpressions: [{ key: a, operator: Exists }] } }
    podAffinity:
      requiredDuringSchedulingIgnoredDuringExecution:
      - { topologyKey: a, labelSelector: { matchLabels: { a: b } }, namespaces: [a], namespaceSelector: { matchLabels: { a: b } } }
    podAntiAffinity:
      preferredDuringSchedulingIgnoredDuringExecution:
      - { weight: 1, podAffinityTerm: { topologyKey: a, labelSelector: { matchExpressions: [{ key: a, operator: In, values: [b] }] } } }
  initContainers:
  - { name: i, image: a, restartPolicy: Always, startupProbe: { exec: { command: [a] } } }
  - { name: j, image: a }
  containers:
  - name: a
    image: nginx
    imagePullPolicy: Always
    command: [a]
    args: [a]
    workingDir: /a
    terminationMessagePath: /a
    terminationMessagePolicy: File
    stdin: true
    ports: [{ name: http, containerPort: 80, hostPort: 80, protocol: TCP, hostIP: 10.0.0.1 }]
    env:
    - { name: A, value: b }
    - { name: B, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
    - { name: C, valueFrom: { resourceFieldRef: { resource: limits.cpu, containerName: a, divisor: 1m } } }
    - { name: D, valueFrom: { configMapKeyRef: { name: a, key: b } } }
    - { name: E, valueFrom: { secretKeyRef: { name: a, key: b, optional: true } } }
    envFrom:
    - { prefix: A_, configMapRef: { name: a } }
    - { secretRef: { name: a } }
    resources: { requests: { cpu: 100m, memory: 1Mi, ephemeral-storage: 1Mi }, limits: { cpu: "1", memory: 2Mi, example.org/a: "1" } }
    livenessProbe: { httpGet: { path: /a, port: http, scheme: HTTP, httpHeaders: [{ name: A, value: b }] }, periodSeconds: 3, timeoutSeconds: 1, terminationGracePeriodSeconds: 3 }
    readinessProbe: { tcpSocket: { port: 80 }, initialDelaySeconds: 1, successThreshold: 2, failureThreshold: 2 }
    startupProbe: { grpc: { port: 80, service: a } }
    lifecycle:
      postStart: { exec: { command: [a] } }
      preStop: { sleep: { seconds: 3 } }
    securityContext:
      runAsUser: 1
      privileged: false
      allowPrivilegeEscalation: false
      readOnlyRootFilesystem: true
      capabilities: { add: [NET_ADMIN], drop: [ALL] }
      procMount: Default
      seccompProfile: { type: RuntimeDefault }
      appArmorProfile: { type: Localhost, localhostProfile: a }
    volumeMounts:
    - { name: a, mountPath: /a, subPath: a, readOnly: true, mountPropagation: None }
    volumeDevices: [{ name: claim, devicePath: /dev/a }]
  volumes:
  - { name: a, emptyDir: { medium: Memory, sizeLimit: 1Mi } }
  - { name: claim, persistentVolumeClaim: { claimName: a } }
---
apiVersion: v1
kind: Pod
metadata: { name: a }
spec:
  serviceAccountName: a
  containers: [{ name: a, image: nginx }]
  volumes:
  - { name: a, hostPath: { path: /a, type: Directory } }
  - { name: b, secret: { secretName: a, defaultMode: 256, items: [{ key: a, path: a, mode: 256 }] } }
  - { name: c, configMap: { name: a, defaultMode: 256, items: [{ key: a, path: a }], optional: true } }
  - name: d
    downwardAPI: { items: [{ path: a, fieldRef: { fieldPath: metadata.labels } }, { path: b, resourceFieldRef: { containerName: a, resource: limits.memory, divisor: 1Mi } }] }
  - name: e
    projected:
      defaultMode: 256
      sources:
      - { secret: { name: a, items: [{ key: a, path: a }] } }
      - { configMap: { name: a } }
      - { downwardAPI: { items: [{ path: d, fieldRef: { fieldPath: metadata.name } }] } }
      - { serviceAccountToken: { path: t, audience: a, expirationSeconds: 600 } }
  - name: f
    ephemeral:
      volumeClaimTemplate:
        metadata: { labels: { a: b } }
        spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 1Gi } }, storageClassName: a }
  - { name: g, csi: { driver: a.example.org, fsType: ext4, nodePublishSecretRef: { name: a }, volumeAttributes: { a: b } } }
  - { name: h, nfs: { server: a, path: /a } }
  - { name: j, iscsi: { targetPortal: a, iqn: "iqn.2001-04.com.example:a", lun: 0 } }
---
apiVersion: v1
kind: Pod
metadata: { name: a }
spec:
  hostNetwork: true
  hostPID: true
  os: { name: linux }
  preemptionPolicy: PreemptLowerPriority
  schedulingGates: [{ name: a }]
  resourceClaims: [{ name: a, resourceClaimName: a }]
  containers:
  - { name: a, image: nginx, ports: [{ containerPort: 80 }], resources: { claims: [{ name: a }] }, resizePolicy: [{ resourceName: cpu, restartPolicy: NotRequired }] }
---
apiVersion: v1
kind: PodTemplate
metadata: { name: a }
template: { metadata: { labels: { a: b } }, spec: { containers: [{ name: a, image: nginx }] } }
---
apiVersion: v1
kind: ReplicationController
metadata: { name: a }
spec: { replicas: 1, minReadySeconds: 1, selector: { a: b }, template: { metadata: { labels: { a: b } }, spec: { containers: [{ name: a, image: nginx }] } } }
---
apiVersion: v1
kind: Service
metadata: { name: a }
spec:
  type: NodePort
  selector: { a: b }
  ports: [{ name: http, port: 80, targetPort: 8080, protocol: TCP, nodePort: 30123, appProtocol: http }]
  externalIPs: [192.0.2.9]
  sessionAffinity: ClientIP
  sessionAffinityConfig: { clientIP: { timeoutSeconds: 10 } }
  externalTrafficPolicy: Cluster
  internalTrafficPolicy: Cluster
  ipFamilies: [IPv4]
  ipFamilyPolicy: SingleStack
  publishNotReadyAddresses: true
---
apiVersion: v1
kind: Service
metadata: { name: a }
spec:
  type: LoadBalancer
  selector: { a: b }
  ports: [{ name: http, port: 80, targetPort: http }, { name: b, port: 81 }]
  loadBalancerSourceRanges: [192.0.2.0/24]
  loadBalancerClass: example.org/a
  allocateLoadBalancerNodePorts: false
---
apiVersion: v1
kind: Service
metadata: { name: a }
spec: { type: ExternalName, externalName: a.example.org }
---
apiVersion: v1
kind: Service
metadata: { name: a }
spec: { clusterIP: None, selector: { a: b } }
---
apiVersion: apps/v1
kind: ControllerRevision
metadata: { name: a }
revision: 1
data: { a: b }
---
apiVersion: apps/v1
kind: DaemonSet
metadata: { name: a }
spec:
  selector: { matchLabels: { a: b } }
  minReadySeconds: 1
  revisionHistoryLimit: 1
  updateStrategy: { type: RollingUpdate, rollingUpdate: { maxUnavailable: 10%, maxSurge: 0 } }
  template: { metadata: { labels: { a: b } }, spec: { containers: [{ name: a, image: nginx }] } }
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: a }
spec:
  replicas: 1
  paused: true
  selector: { matchLabels: { a: b }, matchExpressions: [{ key: a, operator: In, values: [b] }] }
  minReadySeconds: 1
  revisionHistoryLimit: 1
  progressDeadlineSeconds: 10
  strategy: { type: RollingUpdate, rollingUpdate: { maxUnavailable: 10%, maxSurge: 1 } }
  template: { metadata: { labels: { a: b } }, spec: { containers: [{ name: a, image: nginx }] } }
---
apiVersion: apps/v1
kind: ReplicaSet
metadata: { name: a }
spec: { replicas: 1, minReadySeconds: 1, selector: { matchLabels: { a: b } }, template: { metadata: { labels: { a: b } }, spec: { containers: [{ name: a, image: nginx }] } } }
---
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: a }
spec:
  replicas: 1
  serviceName: a
  podManagementPolicy: Parallel
  minReadySeconds: 1
  revisionHistoryLimit: 1
  ordinals: { start: 1 }
  persistentVolumeClaimRetentionPolicy: { whenDeleted: Delete, whenScaled: Retain }
  updateStrategy: { type: RollingUpdate, rollingUpdate: { partition: 1 } }
  selector: { matchLabels: { a: b } }
  volumeClaimTemplates: [{ metadata: { name: c }, spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 1Gi } } } }]
  template: { metadata: { labels: { a: b } }, spec: { containers: [{ name: a, image: nginx }] } }
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: { name: a }
spec:
  minReplicas: 1
  maxReplicas: 3
  scaleTargetRef: { apiVersion: apps/v1, kind: Deployment, name: a }
  metrics:
  - { type: Resource, resource: { name: cpu, target: { type: Utilization, averageUtilization: 50 } } }
  - { type: Resource, resource: { name: memory, target: { type: AverageValue, averageValue: 1Mi } } }
  - { type: ContainerResource, containerResource: { name: cpu, container: a, target: { type: Utilization, averageUtilization: 50 } } }
  - { type: Pods, pods: { metric: { name: a, selector: { matchLabels: { a: b } } }, target: { type: AverageValue, averageValue: "1" } } }
  - { type: Object, object: { metric: { name: a }, describedObject: { apiVersion: v1, kind: Service, name: a }, target: { type: Value, value: "1" } } }
  - { type: External, external: { metric: { name: a }, target: { type: AverageValue, averageValue: "1" } } }
  behavior:
    scaleUp: { stabilizationWindowSeconds: 1, selectPolicy: Max, policies: [{ type: Pods, value: 1, periodSeconds: 1 }] }
    scaleDown: { selectPolicy: Min, policies: [{ type: Percent, value: 1, periodSeconds: 1 }] }
---
apiVersion: autoscaling/v1
kind: HorizontalPodAutoscaler
metadata: { name: a }
spec: { minReplicas: 1, maxReplicas: 3, targetCPUUtilizationPercentage: 50, scaleTargetRef: { apiVersion: apps/v1, kind: Deployment, name: a } }
---
apiVersion: batch/v1
kind: CronJob
metadata: { name: a }
spec:
  schedule: "1 2 * * *"
  timeZone: Europe/Berlin
  concurrencyPolicy: Forbid
  suspend: true
  startingDeadlineSeconds: 10
  successfulJobsHistoryLimit: 1
  failedJobsHistoryLimit: 1
  jobTemplate: { spec: { backoffLimit: 1, template: { spec: { restartPolicy: Never, containers: [{ name: a, image: nginx }] } } } }
---
apiVersion: batch/v1
kind: Job
metadata: { name: a }
spec:
  parallelism: 1
  completions: 2
  completionMode: Indexed
  backoffLimitPerIndex: 1
  maxFailedIndexes: 1
  activeDeadlineSeconds: 10
  ttlSecondsAfterFinished: 10
  suspend: true
  podReplacementPolicy: Failed
  podFailurePolicy:
    rules:
    - { action: FailJob, onExitCodes: { containerName: a, operator: In, values: [1, 2] } }
    - { action: Ignore, onPodConditions: [{ type: DisruptionTarget, status: "True" }] }
  successPolicy: { rules: [{ succeededIndexes: "0", succeededCount: 1 }] }
  template: { spec: { restartPolicy: Never, containers: [{ name: a, image: nginx }] } }
---
apiVersion: networking.k8s.io/v1
kind: IngressClass
metadata: { name: a }
spec: { controller: example.org/a, parameters: { apiGroup: example.org, kind: A, name: a, scope: Namespace, namespace: a } }
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: { name: a }
spec:
  ingressClassName: a
  defaultBackend: { service: { name: a, port: { number: 80 } } }
  tls: [{ hosts: [a.example.org], secretName: a }]
  rules:
  - host: a.example.org
    http:
      paths:
      - { path: /a, pathType: Prefix, backend: { service: { name: a, port: { name: http } } } }
      - { path: /b, pathType: Exact, backend: { resource: { apiGroup: example.org, kind: A, name: a } } }
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: { name: a }
spec:
  podSelector: { matchLabels: { a: b } }
  policyTypes: [Ingress, Egress]
  ingress:
  - from:
    - { ipBlock: { cidr: 10.0.0.0/8, except: [10.1.0.0/16] } }
    - { podSelector: { matchLabels: { a: b } }, namespaceSelector: { matchLabels: { a: b } } }
    ports: [{ protocol: TCP, port: 80, endPort: 90 }, { protocol: UDP, port: dns }]
  egress: [{ to: [{ podSelector: {} }], ports: [{ port: 53 }] }]
---
apiVersion: networking.k8s.io/v1
kind: IPAddress
metadata: { name: 192.0.2.7 }
spec: { parentRef: { resource: services, namespace: default, name: a } }
---
apiVersion: networking.k8s.io/v1
kind: ServiceCIDR
metadata: { name: a }
spec: { cidrs: [192.0.2.0/24] }
---
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: FlowSchema
metadata: { name: a }
spec:
  matchingPrecedence: 100
  priorityLevelConfiguration: { name: a }
  distinguisherMethod: { type: ByUser }
  rules:
  - subjects: [{ kind: User, user: { name: a } }, { kind: Group, group: { name: a } }, { kind: ServiceAccount, serviceAccount: { name: a, namespace: a } }]
    resourceRules: [{ verbs: [get], apiGroups: [""], resources: [pods], namespaces: [a], clusterScope: true }]
    nonResourceRules: [{ verbs: [get], nonResourceURLs: [/a] }]
---
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: PriorityLevelConfiguration
metadata: { name: a }
spec:
  type: Limited
  limited: { nominalConcurrencyShares: 10, lendablePercent: 10, borrowingLimitPercent: 10, limitResponse: { type: Queue, queuing: { queues: 8, handSize: 4, queueLengthLimit: 10 } } }
---
apiVersion: apiregistration.k8s.io/v1
kind: APIService
# The group is not that of the sample definition, whose own APIService outlives it for a moment.
metadata: { name: v1.aggregated.example.org }
spec: { group: aggregated.example.org, version: v1, groupPriorityMinimum: 1000, versionPriority: 10, insecureSkipTLSVerify: true, service: { name: a, namespace: a, port: 443 } }
---
apiVersion: certificates.k8s.io/v1
kind: CertificateSigningRequest
metadata: { name: a }
spec:
  signerName: example.org/a
  usages: [client auth]
  expirationSeconds: 3600
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: { name: a }
spec: { minAvailable: 1, selector: { matchLabels: { a: b } }, unhealthyPodEvictionPolicy: AlwaysAllow }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: { name: a }
rules: [{ apiGroups: [""], resources: [pods], resourceNames: [a], verbs: [get] }]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: { name: a }
rules: [{ nonResourceURLs: [/a], verbs: [get] }]
aggregationRule: { clusterRoleSelectors: [{ matchLabels: { a: b } }] }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: { name: a }
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: a }
subjects: [{ kind: ServiceAccount, name: a, namespace: b }, { apiGroup: rbac.authorization.k8s.io, kind: User, name: a }]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: { name: a }
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: a }
subjects: [{ apiGroup: rbac.authorization.k8s.io, kind: Group, name: a }]
---
apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata: { name: a }
spec: { selectors: [{ cel: { expression: "device.driver == 'a'" } }], config: [{ opaque: { driver: a.example.org, parameters: { a: b } } }] }
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaim
metadata: { name: a }
spec:
  devices:
    requests: [{ name: a, exactly: { deviceClassName: a, allocationMode: ExactCount, count: 1, selectors: [{ cel: { expression: "true" } }] } }]
    constraints: [{ requests: [a], matchAttribute: example.org/a }]
    config: [{ requests: [a], opaque: { driver: a.example.org, parameters: { a: b } } }]
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata: { name: a }
spec: { spec: { devices: { requests: [{ name: a, exactly: { deviceClassName: a } }] } } }
---
apiVersion: resource.k8s.io/v1
kind: ResourceSlice
metadata: { name: a }
spec:
  driver: a.example.org
  nodeName: a
  pool: { name: a, generation: 1, resourceSliceCount: 1 }
  devices: [{ name: a, attributes: { a: { string: b }, c: { int: 1 } }, capacity: { memory: { value: 1Gi } } }]
---
apiVersion: resource.k8s.io/v1
kind: DeviceTaintRule
metadata: { name: a }
spec: { deviceSelector: { driver: a.example.org, pool: a, device: a }, taint: { key: a, value: b, effect: NoSchedule } }
---
apiVersion: storagemigration.k8s.io/v1
kind: StorageVersionMigration
metadata: { name: a }
spec: { resource: { group: apps, resource: deployments } }
---
apiVersion: coordination.k8s.io/v1
kind: Lease
metadata: { name: a }
spec: { holderIdentity: a, leaseDurationSeconds: 10, leaseTransitions: 1, acquireTime: "2026-01-02T03:04:05.000000Z" }
---
apiVersion: node.k8s.io/v1
kind: RuntimeClass
metadata: { name: a }
handler: a
overhead: { podFixed: { cpu: 100m } }
scheduling: { nodeSelector: { a: b }, tolerations: [{ key: a, operator: Exists, effect: NoSchedule }] }
---
apiVersion: storage.k8s.io/v1
kind: CSIDriver
metadata: { name: a.example.org }
spec:
  attachRequired: true
  podInfoOnMount: true
  fsGroupPolicy: File
  storageCapacity: true
  volumeLifecycleModes: [Persistent]
  requiresRepublish: true
  tokenRequests: [{ audience: a, expirationSeconds: 600 }]
---
apiVersion: storage.k8s.io/v1
kind: CSINode
metadata: { name: a }
spec: { drivers: [{ name: a.example.org, nodeID: a, topologyKeys: [a], allocatable: { count: 1 } }] }
---
apiVersion: storage.k8s.io/v1
kind: CSIStorageCapacity
metadata: { name: a }
storageClassName: a
capacity: 1Gi
maximumVolumeSize: 1Gi
nodeTopology: { matchLabels: { a: b } }
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: { name: a }
provisioner: example.org/a
parameters: { a: b }
reclaimPolicy: Delete
volumeBindingMode: Immediate
allowVolumeExpansion: true
mountOptions: [ro]
allowedTopologies: [{ matchLabelExpressions: [{ key: a, values: [b] }] }]
---
apiVersion: storage.k8s.io/v1
kind: VolumeAttachment
metadata: { name: a }
spec: { attacher: a.example.org, nodeName: a, source: { persistentVolumeName: a } }
---
apiVersion: storage.k8s.io/v1
kind: VolumeAttributesClass
metadata: { name: a }
driverName: a.example.org
parameters: { a: b }
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: { name: a }
addressType: IPv4
ports: [{ name: a, port: 80, protocol: TCP, appProtocol: http }]
endpoints: [{ addresses: [10.0.0.9], conditions: { ready: true }, hostname: a, nodeName: a, zone: a, targetRef: { kind: Pod, name: a }, hints: { forZones: [{ name: a }] } }]
---
apiVersion: scheduling.k8s.io/v1
kind: PriorityClass
metadata: { name: a }
value: 1
preemptionPolicy: Never
description: a
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: { name: widgets.example.org }
spec:
  group: example.org
  scope: Namespaced
  names: { plural: widgets, singular: widget, kind: Widget, listKind: WidgetList, shortNames: [w], categories: [all] }
  conversion: { strategy: None }
  versions:
  - name: v1
    served: true
    storage: true
    subresources: { status: {}, scale: { specReplicasPath: .spec.replicas, statusReplicasPath: .status.replicas, labelSelectorPath: .status.selector } }
    additionalPrinterColumns: [{ name: A, type: string, jsonPath: .spec.a, priority: 1 }]
    selectableFields: [{ jsonPath: .spec.a }]
    schema:
      openAPIV3Schema:
        type: object
        properties:
          spec:
            type: object
            required: [a]
            x-kubernetes-validations: [{ rule: "self.a.size() > 0", message: a, reason: FieldValueInvalid, fieldPath: .a }]
            properties:
              a: { type: string, maxLength: 10, pattern: "^a", enum: [a], default: a }
              replicas: { type: integer, format: int32, minimum: 0, maximum: 9 }
              list: { type: array, maxItems: 3, x-kubernetes-list-type: map, x-kubernetes-list-map-keys: [k], items: { type: object, required: [k], properties: { k: { type: string } } } }
              map: { type: object, additionalProperties: { type: string } }
              any: { x-kubernetes-preserve-unknown-fields: true }
              port: { x-kubernetes-int-or-string: true, anyOf: [{ type: integer }, { type: string }] }
          status: { type: object, properties: { replicas: { type: integer }, selector: { type: string } } }
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: { name: a }
webhooks:
- name: a.example.org
  sideEffects: None
  admissionReviewVersions: [v1]
  failurePolicy: Fail
  matchPolicy: Exact
  timeoutSeconds: 3
  clientConfig: { service: { name: a, namespace: b, path: /a, port: 443 } }
  rules: [{ operations: [CREATE], apiGroups: [a], apiVersions: [v1], resources: [widgets], scope: Namespaced }]
  namespaceSelector: { matchLabels: { a: b } }
  objectSelector: { matchExpressions: [{ key: a, operator: In, values: [b] }] }
  matchConditions: [{ name: a, expression: "true" }]
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
metadata: { name: a }
webhooks:
- name: a.example.org
  sideEffects: None
  admissionReviewVersions: [v1]
  reinvocationPolicy: Never
  clientConfig: { url: "https://a.example.org/a" }
  rules: [{ operations: [CREATE], apiGroups: [a], apiVersions: [v1], resources: [widgets] }]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: { name: a }
spec:
  failurePolicy: Fail
  paramKind: { apiVersion: v1, kind: ConfigMap }
  matchConstraints: { resourceRules: [{ operations: [CREATE], apiGroups: [a], apiVersions: [v1], resources: [widgets] }] }
  matchConditions: [{ name: a, expression: "true" }]
  variables: [{ name: a, expression: "1" }]
  validations: [{ expression: "variables.a == 1", message: a, reason: Invalid, messageExpression: "'a'" }]
  auditAnnotations: [{ key: a, valueExpression: "'a'" }]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: { name: a }
spec:
  policyName: a
  validationActions: [Deny]
  paramRef: { name: a, namespace: a, parameterNotFoundAction: Deny }
  matchResources: { namespaceSelector: { matchLabels: { a: b } } }
---
apiVersion: authorization.k8s.io/v1
kind: SubjectAccessReview
spec: { user: a, groups: [a], resourceAttributes: { verb: get, resource: pods, namespace: a } }
---
apiVersion: authorization.k8s.io/v1
kind: SelfSubjectAccessReview
spec: { nonResourceAttributes: { verb: get, path: /a } }
---
apiVersion: authorization.k8s.io/v1
kind: SelfSubjectRulesReview
spec: { namespace: a }
---
apiVersion: authentication.k8s.io/v1
kind: TokenReview
spec: { token: a }
