# The CustomResourceDefinition of Site, and the operator that manages it.
apiVersion: v1
kind: Namespace
metadata: {name: operators}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: sites.example.com}
spec:
  group: example.com
  scope: Namespaced
  names: {plural: sites, singular: site, kind: Site}
  conversion:
    strategy: Webhook
    webhook:
      conversionReviewVersions: [v1]
      clientConfig: {service: {namespace: operators, name: site-operator, path: /convert}}
  versions:
  - name: v1
    served: true
    storage: false
    subresources: {status: {}}
    schema:
      openAPIV3Schema:
        type: object
        properties:
          spec: {type: object, properties: {text: {type: string}}}
          status: {type: object, properties: {phase: {type: string}, message: {type: string}}}
  - name: v2
    served: true
    storage: true
    subresources: {status: {}}
    additionalPrinterColumns:
    - {name: Phase, type: string, jsonPath: .status.phase}
    schema:
      openAPIV3Schema:
        type: object
        properties:
          spec: {type: object, properties: {message: {type: string}}}
          status: {type: object, properties: {phase: {type: string}, message: {type: string}}}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: site-operator, namespace: operators}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: site-operator}
rules:
- {apiGroups: [example.com], resources: [sites, sites/status, sites/finalizers], verbs: ["*"]}
- {apiGroups: [""], resources: [configmaps], verbs: ["*"]}
- {apiGroups: [apiextensions.k8s.io], resources: [customresourcedefinitions], verbs: [get, patch], resourceNames: [sites.example.com]}
- {apiGroups: [admissionregistration.k8s.io], resources: [validatingwebhookconfigurations], verbs: [get, list, create, delete]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: site-operator}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: site-operator}
subjects: [{kind: ServiceAccount, name: site-operator, namespace: operators}]
---
apiVersion: v1
kind: Service
metadata: {name: site-operator, namespace: operators}
spec: {selector: {app: site-operator}, ports: [{port: 443, targetPort: 8443}]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: site-operator, namespace: operators}
spec:
  selector: {matchLabels: {app: site-operator}}
  template:
    metadata: {labels: {app: site-operator}}
    spec:
      serviceAccountName: site-operator
      containers:
      - name: operator
        image: operators/site:1
        readinessProbe: {tcpSocket: {port: 8443}, periodSeconds: 1}
