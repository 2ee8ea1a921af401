# The CustomResourceDefinition of Board, and the operator that manages it.
apiVersion: v1
kind: Namespace
metadata: {name: operators}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: boards.example.com}
spec:
  group: example.com
  scope: Namespaced
  names: {plural: boards, singular: board, kind: Board}
  conversion:
    strategy: Webhook
    webhook:
      conversionReviewVersions: [v1]
      clientConfig: {service: {namespace: operators, name: board-operator, path: /convert}}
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
metadata: {name: board-operator, namespace: operators}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: board-operator}
rules:
- {apiGroups: [example.com], resources: [boards, boards/status, boards/finalizers], verbs: ["*"]}
- {apiGroups: [""], resources: [configmaps], verbs: ["*"]}
- {apiGroups: [apiextensions.k8s.io], resources: [customresourcedefinitions], verbs: [get, patch], resourceNames: [boards.example.com]}
- {apiGroups: [admissionregistration.k8s.io], resources: [validatingwebhookconfigurations], verbs: [get, list, create, delete]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: board-operator}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: board-operator}
subjects: [{kind: ServiceAccount, name: board-operator, namespace: operators}]
---
apiVersion: v1
kind: Service
metadata: {name: board-operator, namespace: operators}
spec: {selector: {app: board-operator}, ports: [{port: 443, targetPort: 8443}]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: board-operator, namespace: operators}
spec:
  selector: {matchLabels: {app: board-operator}}
  template:
    metadata: {labels: {app: board-operator}}
    spec:
      serviceAccountName: board-operator
      containers:
      - name: operator
        image: operators/board:1
        readinessProbe: {tcpSocket: {port: 8443}, periodSeconds: 1}
