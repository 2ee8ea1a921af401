using System.Text.Json.Nodes;

namespace Kapell.Hosting;

/// <summary>The objects that install hosting in a cluster.</summary>
internal static class HostingManifest
{
    /// <summary>The ClusterRole of the manager.</summary>
    public const string Role = "kapell:hosting";

    public const int Port = 7443;

    /// <summary>The kind Cluster, the manager's role, and the rules for a namespace's editors and viewers.</summary>
    public const string Definitions = """
        apiVersion: apiextensions.k8s.io/v1
        kind: CustomResourceDefinition
        metadata: {name: clusters.kapell.io}
        spec:
          group: kapell.io
          scope: Namespaced
          names: {kind: Cluster, plural: clusters, singular: cluster}
          versions:
          - name: v1alpha1
            served: true
            storage: true
            subresources: {status: {}}
            additionalPrinterColumns:
            - {name: Phase, type: string, jsonPath: .status.phase}
            - {name: Version, type: string, jsonPath: .status.version}
            - {name: Backup, type: date, jsonPath: .status.lastBackup}
            - {name: Age, type: date, jsonPath: .metadata.creationTimestamp}
            schema:
              openAPIV3Schema:
                description: A Kubernetes control plane that runs as a pod, and sleeps while nobody uses it.
                type: object
                x-kubernetes-validations:
                - rule: self.metadata.name.matches('^[a-z]([-a-z0-9]{0,38}[a-z0-9])?$')
                  message: the name must be a DNS label of at most 40 characters that begins with a letter
                properties:
                  spec:
                    type: object
                    default: {}
                    x-kubernetes-validations:
                    - {rule: '!(has(self.volume) && has(self.from))', message: volume and from exclude each other}
                    - {rule: '!(has(self.nodeGroups) && has(self.nodeProvider))', message: nodeGroups and nodeProvider exclude each other}
                    - rule: has(self.volume) == has(oldSelf.volume) && has(self.from) == has(oldSelf.from)
                      message: volume and from are immutable
                    properties:
                      version:
                        description: The tag of Kapell's image. Default is that of the manager.
                        type: string
                        pattern: '^[A-Za-z0-9_][A-Za-z0-9_.-]{0,127}$'
                      replicas:
                        description: With 3, the cluster survives the loss of one pod with its claim.
                        type: integer
                        enum: [1, 3]
                        default: 1
                        x-kubernetes-validations: [{rule: self == oldSelf, message: is immutable}]
                      maintenanceWindow:
                        description: When another version may start. Without it, at once.
                        type: object
                        required: [schedule]
                        properties:
                          schedule: {type: string, maxLength: 100, description: "The window's start, as in a CronJob, in UTC."}
                          minutes: {type: integer, minimum: 1, maximum: 1440, default: 60}
                      sleepAfterSeconds:
                        description: The time without a connection after which the pod is stopped; 0 for never.
                        type: integer
                        format: int32
                        default: 900
                        x-kubernetes-validations: [{rule: self == 0 || self >= 10, message: must be 0 or at least 10}]
                      backup:
                        type: object
                        default: {}
                        x-kubernetes-validations: [{rule: has(self.bucket) == has(self.secret), message: bucket and secret need each other}]
                        properties:
                          everyHours: {type: integer, minimum: 1, maximum: 168, default: 6}
                          bucket:
                            description: Gets copies, https://HOST/BUCKET/FOLDER. The namespace's kapell.io/egress must list HOST:PORT.
                            type: string
                            pattern: '^https?://[-.a-z0-9]+(:[0-9]{1,5})?(/[-._/A-Za-z0-9]*)?$'
                          secret: {type: string, minLength: 1, description: Has AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.}
                      cpu: {description: The pod's limit., x-kubernetes-int-or-string: true, pattern: '^[1-9][0-9]{0,5}m?$', default: 1}
                      memory:
                        description: The pod's limit. The store may grow to an eighth of it, or of storage.
                        type: string
                        pattern: '^[1-9][0-9]{0,5}[MG]i$'
                        default: 1Gi
                        x-kubernetes-validations: [{rule: "!quantity(self).isLessThan(quantity('256Mi'))", message: must be at least 256Mi}]
                      storage:
                        description: The size of a new claim, of the default storage class.
                        type: string
                        pattern: '^[1-9][0-9]{0,3}Gi$'
                        default: 2Gi
                        x-kubernetes-validations: [{rule: self == oldSelf, message: is immutable}]
                      nodeGroups:
                        description: Nodes that the autoscaler adds for pending pods, and removes.
                        type: array
                        maxItems: 8
                        x-kubernetes-list-type: map
                        x-kubernetes-list-map-keys: [name]
                        x-kubernetes-validations:
                        - {rule: "size(self) < 2 || self.all(g, g.kind == 'Pods')", message: a Simulated group must be the only one}
                        items:
                          type: object
                          required: [name, kind, max]
                          x-kubernetes-validations:
                          - {rule: self.min <= self.max, message: min must not exceed max}
                          - {rule: "self.kind != 'Pods' || self.max <= 20", message: a group of Pods has at most 20 nodes}
                          properties:
                            name: {type: string, pattern: '^[a-z]([-a-z0-9]{0,18}[a-z0-9])?$', maxLength: 20}
                            kind:
                              description: Pods are privileged, so the namespace needs the label kapell.io/node-pods=allowed.
                              type: string
                              maxLength: 9
                              enum: [Simulated, Pods]
                            min: {type: integer, minimum: 0, default: 0}
                            max: {type: integer, minimum: 1, maximum: 5000}
                            cpu: {x-kubernetes-int-or-string: true, pattern: '^[1-9][0-9]{0,5}m?$', default: 2}
                            memory: {type: string, pattern: '^[1-9][0-9]{0,5}[MG]i$', default: 4Gi}
                      nodeProvider:
                        description: An externalgrpc provider of node groups. The namespace's kapell.io/egress must list its address.
                        type: object
                        required: [address]
                        properties:
                          address: {type: string, pattern: '^[-.a-z0-9]+:[0-9]{1,5}$'}
                          secret: {type: string, minLength: 1, description: "Has tls.crt, tls.key and ca.crt. Without it, no TLS."}
                      volume:
                        description: The status.volume of a deleted Cluster, whose data and keys this one takes over.
                        type: string
                        pattern: '^[a-z][-a-z0-9]{0,48}$'
                        x-kubernetes-validations: [{rule: self == oldSelf, message: is immutable}]
                      from:
                        description: Start with the objects of another Cluster of this namespace, also of a deleted one, or of a backup.
                        type: object
                        x-kubernetes-validations:
                        - {rule: self == oldSelf, message: is immutable}
                        - rule: has(self.volume) != has(self.backup) && has(self.backup) == has(self.secret)
                          message: needs either volume, or backup and secret
                        - {rule: has(self.volume) || !has(self.keepKeys), message: keepKeys needs volume}
                        properties:
                          backup:
                            description: A backup of any cluster in a bucket. The namespace's kapell.io/egress must list HOST:PORT.
                            type: string
                            pattern: '^https?://[-.a-z0-9]+(:[0-9]{1,5})?/[-._/A-Za-z0-9]+$'
                          secret: {type: string, minLength: 1, description: As backup.secret; also has KAPELL_RECOVERY_PHRASE.}
                          volume: {type: string, pattern: '^[a-z][-a-z0-9]{0,48}$', description: Its status.volume.}
                          at: {type: string, format: date-time, description: A past moment. Default is now; for a backup its own time.}
                          keepKeys: {type: boolean, description: "Restore it. Default is a fork, with new keys and simulated nodes."}
                  status:
                    type: object
                    properties:
                      phase: {type: string, description: "Starting, Ready, Sleeping or Failed."}
                      endpoint: {type: string}
                      serverName: {type: string, description: The TLS server name by which the router finds the cluster.}
                      volume: {type: string, description: "The name of the claim, of the Secret with the keys, and of the pod."}
                      version: {type: string, description: The version that last became ready.}
                      lastBackup: {type: string, format: date-time}
                      wakeAt: {type: string, format: date-time, description: The next run of a CronJob.}
                      sleepRequest: {type: string, description: The last value of the annotation kapell.io/sleep that was obeyed.}
                      conditions:
                        type: array
                        x-kubernetes-list-type: map
                        x-kubernetes-list-map-keys: [type]
                        items:
                          type: object
                          required: [type]
                          properties:
                            type: {type: string}
                            status: {type: string}
                            reason: {type: string}
                            message: {type: string}
                            observedGeneration: {type: integer}
                            lastTransitionTime: {type: string, format: date-time}
        ---
        apiVersion: rbac.authorization.k8s.io/v1
        kind: ClusterRole
        metadata: {name: "kapell:hosting"}
        rules:
        - {apiGroups: [kapell.io], resources: [clusters], verbs: [get, list, watch]}
        - {apiGroups: [kapell.io], resources: [clusters/status, clusters/finalizers], verbs: [patch, update]}
        - {apiGroups: [""], resources: [pods], verbs: [get, list, watch, create, delete]}
        - {apiGroups: [""], resources: [secrets], verbs: [get, create, update]}
        - {apiGroups: [""], resources: [persistentvolumeclaims], verbs: [get, create]}
        - {apiGroups: [""], resources: [namespaces], verbs: [get]}
        - {apiGroups: [networking.k8s.io], resources: [networkpolicies], verbs: [get, create]}
        - {apiGroups: [coordination.k8s.io], resources: [leases], verbs: [create]}
        - {apiGroups: [coordination.k8s.io], resources: [leases], resourceNames: [kapell-hosting], verbs: [get, update]}
        ---
        apiVersion: rbac.authorization.k8s.io/v1
        kind: ClusterRole
        metadata: {name: "kapell:edit-clusters", labels: {rbac.authorization.k8s.io/aggregate-to-edit: "true"}}
        rules: [{apiGroups: [kapell.io], resources: [clusters], verbs: [create, update, patch, delete, deletecollection]}]
        ---
        apiVersion: rbac.authorization.k8s.io/v1
        kind: ClusterRole
        metadata: {name: "kapell:view-clusters", labels: {rbac.authorization.k8s.io/aggregate-to-view: "true"}}
        rules: [{apiGroups: [kapell.io], resources: [clusters], verbs: [get, list, watch]}]

        """;

    /// <summary>The definitions, and the manager as a Deployment behind a LoadBalancer.</summary>
    public static string ForAnyCluster(string image, string address, int port) => Definitions + $$$"""
        ---
        apiVersion: v1
        kind: ServiceAccount
        metadata: {name: kapell-hosting, namespace: kube-system}
        ---
        apiVersion: rbac.authorization.k8s.io/v1
        kind: ClusterRoleBinding
        metadata: {name: "kapell:hosting-pod"}
        roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "{{{Role}}}"}
        subjects: [{kind: ServiceAccount, name: kapell-hosting, namespace: kube-system}]
        ---
        apiVersion: apps/v1
        kind: Deployment
        metadata: {name: kapell-hosting, namespace: kube-system}
        spec:
          strategy: {type: Recreate}
          selector: {matchLabels: {app: kapell-hosting}}
          template:
            metadata: {labels: {app: kapell-hosting}}
            spec:
              serviceAccountName: kapell-hosting
              tolerations:
              - {key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: 0}
              securityContext: {runAsUser: 65532, runAsNonRoot: true, seccompProfile: {type: RuntimeDefault}}
              containers:
              - name: manager
                image: {{{Text(image)}}}
                command: [kapell, hosting, {{{Text("--image=" + image)}}}, {{{Text("--address=" + address)}}}]
                readinessProbe: {tcpSocket: {port: {{{Port}}}}, periodSeconds: 2}
                securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
        ---
        apiVersion: v1
        kind: Service
        metadata: {name: kapell-hosting, namespace: kube-system}
        spec:
          type: LoadBalancer
          selector: {app: kapell-hosting}
          ports: [{port: {{{port}}}, targetPort: {{{Port}}}}]

        """;

    /// <summary>Quotes a text for JSON or YAML.</summary>
    public static string Text(string text) => JsonValue.Create(text).ToJsonString();
}
