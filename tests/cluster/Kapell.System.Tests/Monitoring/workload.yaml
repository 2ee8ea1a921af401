# A workload that produces metrics, and a service account with the permissions that the Helm chart gives Prometheus.
apiVersion: v1
kind: List
items:
  - { apiVersion: v1, kind: ServiceAccount, metadata: { name: prometheus } }
  - apiVersion: rbac.authorization.k8s.io/v1
    kind: ClusterRole
    metadata: { name: prometheus }
    rules:
      - { apiGroups: [""], resources: [nodes/metrics], verbs: [get] }
      - { nonResourceURLs: [/metrics], verbs: [get] }
  - apiVersion: rbac.authorization.k8s.io/v1
    kind: ClusterRoleBinding
    metadata: { name: prometheus }
    roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: prometheus }
    subjects: [{ kind: ServiceAccount, name: prometheus, namespace: default }]
  - { apiVersion: v1, kind: Service, metadata: { name: web }, spec: { selector: { app: web }, ports: [{ port: 80 }] } }
  - apiVersion: v1
    kind: PersistentVolumeClaim
    metadata: { name: web }
    spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 1Mi } } }
  - apiVersion: apps/v1
    kind: Deployment
    metadata: { name: web }
    spec:
      selector: { matchLabels: { app: web } }
      template:
        metadata: { labels: { app: web } }
        spec:
          volumes: [{ name: data, persistentVolumeClaim: { claimName: web } }]
          containers:
            - name: web
              image: nginx
              resources: { limits: { cpu: 500m, memory: 64Mi } }
              readinessProbe: { tcpSocket: { port: 80 }, periodSeconds: 1 }
              volumeMounts: [{ name: data, mountPath: /data }]
