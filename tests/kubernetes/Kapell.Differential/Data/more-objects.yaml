# Samples that only the differential tests read: objects with a status, and requests that objects.yaml has no place for.
apiVersion: v1
kind: Binding
metadata: { name: a }
target: { kind: Node, name: a }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: { name: b }
rules: [{ apiGroups: [a], resources: [a], verbs: [get] }, { nonResourceURLs: [/a], verbs: [get] }]
---
apiVersion: authentication.k8s.io/v1
kind: SelfSubjectReview
---
apiVersion: authorization.k8s.io/v1
kind: LocalSubjectAccessReview
metadata: { namespace: default }
spec: { user: a, resourceAttributes: { verb: get, resource: pods, namespace: default } }
---
apiVersion: v1
kind: Pod
metadata: { name: a }
spec:
  automountServiceAccountToken: false
  containers: [{ name: a, image: a, resources: { requests: { cpu: "1", memory: "1" }, limits: { cpu: "2" } } }]
status:
  phase: Running
  podIP: 192.0.2.2
  podIPs: [{ ip: 192.0.2.2 }]
  conditions: [{ type: Ready, status: "True" }]
  containerStatuses: [{ name: a, image: a, ready: true, resources: {}, state: { running: { startedAt: "2020-01-02T03:04:05Z" } } }]
---
apiVersion: batch/v1
kind: Job
metadata: { name: a }
spec: { template: { spec: { restartPolicy: Never, containers: [{ name: a, image: a }] } } }
status: { active: 1, failed: 1, startTime: "2020-01-02T03:04:05Z", uncountedTerminatedPods: { failed: [a] } }
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: { name: a }
spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 1Gi } }, volumeName: a }
status: { phase: Bound, accessModes: [ReadWriteOnce], capacity: { storage: 1Gi } }
