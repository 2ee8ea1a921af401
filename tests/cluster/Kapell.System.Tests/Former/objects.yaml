# Objects for the kinds that a new cluster has none of. None of them acts on other objects.
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: kept}, data: {a: b}}
---
{apiVersion: v1, kind: Secret, metadata: {name: kept}, stringData: {a: b}}
---
{apiVersion: v1, kind: LimitRange, metadata: {name: kept}, spec: {limits: [{type: PersistentVolumeClaim, max: {storage: 1Ti}}]}}
---
{apiVersion: v1, kind: ResourceQuota, metadata: {name: kept}, spec: {hard: {services.nodeports: "9"}}}
---
{apiVersion: v1, kind: PersistentVolume, metadata: {name: kept},
  spec: {capacity: {storage: 1Gi}, accessModes: [ReadWriteOnce], storageClassName: kept, hostPath: {path: /kept}}}
---
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: kept},
  spec: {accessModes: [ReadWriteOnce], storageClassName: kept, resources: {requests: {storage: 1Gi}}}}
---
{apiVersion: v1, kind: PodTemplate, metadata: {name: kept}, template: {spec: {containers: [{name: a, image: a}]}}}
---
{apiVersion: v1, kind: ReplicationController, metadata: {name: kept},
  spec: {template: {metadata: {labels: {app: rc}}, spec: {containers: [{name: a, image: a}]}}}}
---
{apiVersion: v1, kind: Pod, metadata: {name: kept}, spec: {containers: [{name: a, image: a}]}}
---
{apiVersion: v1, kind: Service, metadata: {name: kept}, spec: {selector: {app: web}, ports: [{port: 80}], externalIPs: [192.0.2.7]}}
---
{apiVersion: apps/v1, kind: Deployment, metadata: {name: web},
  spec: {selector: {matchLabels: {app: web}}, template: {metadata: {labels: {app: web}}, spec: {containers: [{name: a, image: a}]}}}}
---
{apiVersion: apps/v1, kind: StatefulSet, metadata: {name: db},
  spec: {selector: {matchLabels: {app: db}}, template: {metadata: {labels: {app: db}}, spec: {containers: [{name: a, image: a}]}}}}
---
{apiVersion: apps/v1, kind: DaemonSet, metadata: {name: agent},
  spec: {selector: {matchLabels: {app: ds}}, template: {metadata: {labels: {app: ds}}, spec: {containers: [{name: a, image: a}]}}}}
---
{apiVersion: batch/v1, kind: Job, metadata: {name: kept},
  spec: {suspend: true, template: {spec: {restartPolicy: Never, containers: [{name: a, image: a}]}}}}
---
{apiVersion: batch/v1, kind: CronJob, metadata: {name: kept}, spec: {schedule: "@daily", suspend: true,
  jobTemplate: {spec: {template: {spec: {restartPolicy: Never, containers: [{name: a, image: a}]}}}}}}
---
{apiVersion: autoscaling/v2, kind: HorizontalPodAutoscaler, metadata: {name: kept},
  spec: {maxReplicas: 1, scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: web}}}
---
{apiVersion: policy/v1, kind: PodDisruptionBudget, metadata: {name: kept}, spec: {maxUnavailable: 1, selector: {matchLabels: {app: web}}}}
---
{apiVersion: networking.k8s.io/v1, kind: IngressClass, metadata: {name: kept}, spec: {controller: example.org/kept}}
---
{apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {name: kept},
  spec: {ingressClassName: kept, defaultBackend: {service: {name: kept, port: {number: 80}}}}}
---
# Kubernetes 1.37 refuses a CIDR with host bits in a new object, but not in a stored one.
{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: kept},
  spec: {podSelector: {matchLabels: {app: none}}, ingress: [{from: [{ipBlock: {cidr: 192.0.2.5/24}}]}]}}
---
{apiVersion: node.k8s.io/v1, kind: RuntimeClass, metadata: {name: kept}, handler: kept}
---
{apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: kept}, provisioner: kept.example.org}
---
{apiVersion: storage.k8s.io/v1, kind: CSIDriver, metadata: {name: kept.example.org}, spec: {}}
---
{apiVersion: storage.k8s.io/v1, kind: CSINode, metadata: {name: kept}, spec: {drivers: []}}
---
{apiVersion: storage.k8s.io/v1, kind: CSIStorageCapacity, metadata: {name: kept}, storageClassName: kept}
---
{apiVersion: storage.k8s.io/v1, kind: VolumeAttributesClass, metadata: {name: kept}, driverName: kept.example.org, parameters: {a: b}}
---
{apiVersion: resource.k8s.io/v1, kind: DeviceClass, metadata: {name: kept}, spec: {}}
---
{apiVersion: resource.k8s.io/v1, kind: ResourceSlice, metadata: {name: kept},
  spec: {driver: kept.example.org, allNodes: true, pool: {name: a, generation: 1, resourceSliceCount: 1}, devices: [{name: a}]}}
---
{apiVersion: resource.k8s.io/v1, kind: ResourceClaim, metadata: {name: kept},
  spec: {devices: {requests: [{name: a, exactly: {deviceClassName: kept}}]}}}
---
{apiVersion: resource.k8s.io/v1, kind: ResourceClaimTemplate, metadata: {name: kept},
  spec: {spec: {devices: {requests: [{name: a, exactly: {deviceClassName: kept}}]}}}}
---
{apiVersion: admissionregistration.k8s.io/v1, kind: MutatingWebhookConfiguration, metadata: {name: kept}}
---
{apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingWebhookConfiguration, metadata: {name: kept}}
---
{apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingAdmissionPolicy, metadata: {name: kept}, spec: {validations: [{expression: "true"}],
  matchConstraints: {resourceRules: [{apiGroups: [none], apiVersions: [v1], operations: [CREATE], resources: [none]}]}}}
---
{apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingAdmissionPolicyBinding, metadata: {name: kept},
  spec: {policyName: kept, validationActions: [Deny]}}
---
# The upgrade test checks that this policy of the beta API still labels new config maps.
{apiVersion: admissionregistration.k8s.io/v1beta1, kind: MutatingAdmissionPolicy, metadata: {name: kept}, spec: {reinvocationPolicy: Never,
  matchConstraints: {resourceRules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [configmaps], resourceNames: [probe]}]},
  mutations: [{patchType: ApplyConfiguration, applyConfiguration: {expression: "Object{metadata: Object.metadata{labels: {'by': 'policy'}}}"}}]}}
---
{apiVersion: admissionregistration.k8s.io/v1beta1, kind: MutatingAdmissionPolicyBinding, metadata: {name: kept}, spec: {policyName: kept}}
---
{apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition, metadata: {name: things.example.org},
  spec: {group: example.org, scope: Namespaced, names: {kind: Thing, plural: things},
    versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}]}}
