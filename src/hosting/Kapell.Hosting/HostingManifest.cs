using System.Text.Json.Nodes;
using Kapell.Hosting.Decisions;

namespace Kapell.Hosting;

/// <summary>The objects that install hosting in a cluster.</summary>
internal static class HostingManifest
{
    /// <summary>The ClusterRole of the manager.</summary>
    public const string Role = "kapell:hosting";

    /// <summary>The kind Cluster, its policies, the manager's role, and the rules for a namespace's editors and viewers.</summary>
    public static string Definitions { get; } = """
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
            - {name: Degraded, type: string, jsonPath: '.status.conditions[?(@.type=="Degraded")].status'}
            schema:
              openAPIV3Schema:
                description: A Kubernetes control plane that runs as a pod, and sleeps while nobody uses it.
                type: object
                x-kubernetes-validations:
                - rule: self.metadata.name.matches('^[a-z]([-a-z0-9]{0,38}[a-z0-9])?$')
                  message: the name must be a DNS label of at most 40 characters that begins with a letter
                - rule: self.spec.replicas == oldSelf.spec.replicas || (has(oldSelf.status) && has(oldSelf.status.version))
                  message: replicas can change once the cluster has been Ready
                - rule: >-
                    !oldSelf.?status.?storeNeeds.hasValue() || !quantity(self.spec.memory).isLessThan(quantity(oldSelf.spec.memory))
                    || !quantity(self.spec.memory).isLessThan(quantity(oldSelf.status.storeNeeds))
                  message: memory cannot fall below status.storeNeeds, or the store would refuse writes; delete objects first
                - rule: >-
                    !oldSelf.?status.?version.hasValue()
                    || [quantity(has(oldSelf.spec.storageMax) ? oldSelf.spec.storageMax : oldSelf.spec.storage),
                    quantity(has(oldSelf.status.storeNeeds) ? oldSelf.status.storeNeeds : '1Pi')]
                    .exists(floor, !quantity(has(self.spec.storageMax) ? self.spec.storageMax : self.spec.storage).isLessThan(floor))
                  message: storageMax, or storage without it, cannot fall below status.storeNeeds; delete objects first
                properties:
                  spec:
                    type: object
                    default: {}
                    x-kubernetes-validations:
                    - {rule: '!(has(self.volume) && has(self.from))', message: volume and from exclude each other}
                    - {rule: '!(has(self.nodeGroups) && has(self.nodeProvider))', message: nodeGroups and nodeProvider exclude each other}
                    - {rule: '!(self.?holdPods.orValue(false) && has(self.nodeProvider))', message: holdPods holds no nodeProvider}
                    - rule: has(self.volume) == has(oldSelf.volume) && has(self.from) == has(oldSelf.from)
                      message: volume and from are immutable
                    - rule: '!has(self.storageMax) || !quantity(self.storageMax).isLessThan(quantity(self.storage))'
                      message: storageMax must not be less than storage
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
                      deletionProtection:
                        description: Refuses the deletion of this Cluster, its claims, its keys and its namespace.
                        type: boolean
                      maintenanceWindow:
                        description: When another version may start. Without it, at once.
                        type: object
                        required: [schedule]
                        properties:
                          schedule: {type: string, maxLength: 100, description: "The window's start, as in a CronJob, in UTC."}
                          minutes: {type: integer, minimum: 1, maximum: 1440, default: 60}
                      skipTrial: {type: boolean, description: Applies a new version or placement without running a trial pod first.}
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
                        description: The ceiling; the pod requests what it uses. The store may grow to an eighth of it, or of the claim.
                        type: string
                        pattern: '^[1-9][0-9]{0,5}[MG]i$'
                        default: 1Gi
                        x-kubernetes-validations: [{rule: "!quantity(self).isLessThan(quantity('256Mi'))", message: must be at least 256Mi}]
                      storage:
                        description: The least size of a claim, of the default storage class. A claim never shrinks.
                        type: string
                        pattern: '^[1-9][0-9]{0,3}Gi$'
                        default: 2Gi
                        maxLength: 6
                      storageMax:
                        description: A claim that is half full doubles up to this size, if its class allows. Default is storage.
                        type: string
                        pattern: '^[1-9][0-9]{0,3}Gi$'
                        maxLength: 6
                      nodeSelector: {type: object, additionalProperties: {type: string}, description: As in a pod; also for node pods.}
                      priorityClassName:
                        description: As in a pod; also for node pods.
                        type: string
                        maxLength: 253
                        x-kubernetes-validations: [{rule: "!self.startsWith('system-')", message: must not be a class of the system}]
                      tolerations:
                        description: As in a pod; also for node pods.
                        type: array
                        maxItems: 32
                        items:
                          type: object
                          properties:
                            key: {type: string}
                            operator: {type: string, enum: [Equal, Exists]}
                            value: {type: string}
                            effect: {type: string, enum: [NoSchedule, PreferNoSchedule, NoExecute]}
                            tolerationSeconds: {type: integer}
                      expose: {type: boolean, description: Serves Ingresses and LoadBalancer Services through the routers.}
                      history: {type: boolean, description: "Records changes for kapell why, changes and at."}
                      credentialsGeneration:
                        description: A higher number revokes all kubeconfigs issued so far.
                        type: integer
                        format: int32
                        minimum: 0
                        x-kubernetes-validations: [{rule: self >= oldSelf, message: cannot fall}]
                      oidc:
                        description: An issuer of ID tokens. The namespace's kapell.io/egress must list its HOST:PORT.
                        type: object
                        required: [issuerUrl, clientId]
                        properties:
                          issuerUrl: {type: string, maxLength: 500, pattern: '^https://[-.a-z0-9]+(:[0-9]{1,5})?(/[-._/A-Za-z0-9]*)?$'}
                          clientId: {type: string, pattern: '^[-._:/@A-Za-z0-9]{1,200}$'}
                          usernameClaim: {type: string, pattern: '^[-._:/A-Za-z0-9]{1,200}$', default: sub}
                          groupsClaim: {type: string, pattern: '^[-._:/A-Za-z0-9]{1,200}$', default: groups}
                          certificateAuthority:
                            description: The issuer's CA as PEM. Default is the public ones.
                            type: string
                            maxLength: 16384
                            pattern: '^[-+/=A-Za-z0-9\s]+$'
                      apiServer:
                        description: The settings of the API server that a tenant may change. Defaults are Kubernetes' own.
                        type: object
                        properties:
                          admissionPlugins:
                            description: Plugins beside the default ones.
                            type: array
                            x-kubernetes-list-type: set
                            items:
                              type: string
                              enum: [AlwaysPullImages, DenyServiceExternalIPs, PodNodeSelector, PodTolerationRestriction]
                          betaApis: {type: boolean, description: Serves all beta APIs.}
                          eventTtlMinutes: {type: integer, minimum: 1, maximum: 10080}
                          maxRequestsInflight: {type: integer, minimum: 50, maximum: 4000}
                          maxMutatingRequestsInflight: {type: integer, minimum: 50, maximum: 2000}
                          requestTimeoutSeconds: {type: integer, minimum: 10, maximum: 600}
                          serviceAccountTokenMaxHours: {type: integer, minimum: 1, maximum: 8760}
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
                            storage:
                              description: The size of a new node pod's claim, which holds its local volumes. Default is 10Gi.
                              type: string
                              pattern: '^[1-9][0-9]{0,4}Gi$'
                      holdPods: {type: boolean, description: "Starts no node pod, so that you can edit a fork before its pods run."}
                      nodeClaims:
                        description: >-
                          Preferred starts a node pod whose claim is refused; its volumes end with it. Default is Required, except for a
                          cluster of an earlier release.
                        type: string
                        enum: [Required, Preferred]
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
                        - {rule: 'has(self.volume) || !has(self.withVolumes)', message: withVolumes needs volume}
                        properties:
                          backup:
                            description: A backup of any cluster in a bucket. The namespace's kapell.io/egress must list HOST:PORT.
                            type: string
                            pattern: '^https?://[-.a-z0-9]+(:[0-9]{1,5})?/[-._/A-Za-z0-9]+$'
                          secret:
                            description: As backup.secret, with KAPELL_RECOVERY_PHRASE; for keepKeys also KAPELL_CA_CERT and KAPELL_CA_KEY.
                            type: string
                            pattern: '^[a-z0-9][-.a-z0-9]*$'
                          volume: {type: string, pattern: '^[a-z][-a-z0-9]{0,48}$', description: Its status.volume.}
                          at: {type: string, format: date-time, description: A past moment. Default is now; for the fork of a backup its own time.}
                          replica: {type: integer, minimum: 0, maximum: 2, description: The replica whose backups are read.}
                          keepKeys: {type: boolean, description: "Restore it. Default is a fork, with new keys and simulated nodes."}
                          withVolumes: {type: boolean, description: A fork runs the original's node pods with copies of their files.}
                  status:
                    type: object
                    properties:
                      phase: {type: string, description: "Starting, Ready, Sleeping, Failed or Deleting."}
                      dnsName: {type: string, description: "The API server's host name, if the manager has a domain."}
                      formerDnsNames: {type: array, items: {type: string}, description: Its names in former domains; they still work.}
                      authority: {type: string, description: A digest of the CA. No two Clusters of a namespace have the same.}
                      replicas: {type: integer, description: The members of the store.}
                      requests: {type: object, additionalProperties: {type: string}, description: The active replica's need.}
                      limits: {type: object, additionalProperties: {type: string}, description: The limits with which it last ran.}
                      nodesWithVolumes: {type: array, items: {type: string}, description: The node pods with applications' files.}
                      storeNeeds: {type: string, maxLength: 20, description: The least memory and storageMax that hold the store.}
                      credentialsGeneration: {type: integer, description: The generation that the API server enforces.}
                      lastUsed: {type: string, description: A router beside the manager's reports connections with it.}
                      endpoint: {type: string}
                      serverName: {type: string, description: The TLS server name by which the router finds the cluster.}
                      volume: {type: string, description: "The name of the claim, of the Secret with the keys, and of the pod."}
                      version: {type: string, description: The version that last became ready.}
                      versionWithoutTls: {type: string, description: A version whose image takes the manager's calls only without TLS.}
                      triedVersion: {type: string, description: The version of the last successful trial pod.}
                      placement: {type: string, description: "The nodeSelector, tolerations and priorityClassName in force, as JSON."}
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
        apiVersion: admissionregistration.k8s.io/v1
        kind: ValidatingAdmissionPolicy
        metadata: {name: cluster-sources.kapell.io}
        spec:
          matchConstraints:
            resourceRules: [{apiGroups: [kapell.io], apiVersions: ["*"], resources: [clusters], operations: [CREATE, UPDATE]}]
          variables:
          - name: named
            expression: >-
              [object.spec.?volume.orValue(''), object.spec.?from.?volume.orValue(''), object.spec.?from.?secret.orValue('')]
          - name: used
            expression: >-
              ['backup', 'nodeProvider']
              .filter(f, f in object.spec && (oldObject == null || !(f in oldObject.spec) || oldObject.spec[f] != object.spec[f]))
              .map(f, object.spec[f].?secret.orValue(''))
          - name: noted
            expression: object.metadata.?annotations[?'kapell.io/volume'].orValue('')
          - name: sources
            expression: >-
              (oldObject == null ? variables.named : [])
              + (oldObject == null || !oldObject.?status.?volume.hasValue() ? [variables.noted] : [])
          validations:
          - expression: >-
              variables.sources.all(name, name == ''
              || authorizer.group('').resource('secrets').namespace(request.namespace).name(name).check('get').allowed())
            message: a fork or a restore needs the right to get the Secret of its source
            reason: Forbidden
          - expression: >-
              variables.used.all(name, name == ''
              || authorizer.group('').resource('secrets').namespace(request.namespace).name(name).check('get').allowed())
            message: spec.backup and spec.nodeProvider need the right to get the Secrets that they name
            reason: Forbidden
        ---
        apiVersion: admissionregistration.k8s.io/v1
        kind: ValidatingAdmissionPolicyBinding
        metadata: {name: cluster-sources.kapell.io}
        spec:
          policyName: cluster-sources.kapell.io
          validationActions: [Deny]
        ---
        apiVersion: admissionregistration.k8s.io/v1
        kind: ValidatingAdmissionPolicy
        metadata: {name: protected-clusters.kapell.io}
        spec:
          matchConstraints:
            resourceRules: [{apiGroups: [kapell.io], apiVersions: ["*"], resources: [clusters], operations: [DELETE]}]
          validations:
          - expression: "!oldObject.spec.?deletionProtection.orValue(false)"
            message: the Cluster has spec.deletionProtection; set it to false first
            reason: Forbidden
        ---
        apiVersion: admissionregistration.k8s.io/v1
        kind: ValidatingAdmissionPolicyBinding
        metadata: {name: protected-clusters.kapell.io}
        spec:
          policyName: protected-clusters.kapell.io
          validationActions: [Deny]
        ---
        apiVersion: admissionregistration.k8s.io/v1
        kind: ValidatingAdmissionPolicy
        metadata: {name: protected-volumes.kapell.io, labels: {kapell.io/guards-clusters: "true"}}
        spec:
          paramKind: {apiVersion: kapell.io/v1alpha1, kind: Cluster}
          matchConstraints:
            objectSelector: {matchExpressions: [{key: kapell.io/cluster, operator: Exists}]}
            resourceRules: [{apiGroups: [""], apiVersions: [v1], resources: [persistentvolumeclaims, secrets], operations: [DELETE]}]
          validations:
          - expression: >-
              !params.spec.?deletionProtection.orValue(false) || !(params.?status.?replicas.orValue(1) == 3 ? ['', '-1', '-2'] : [''])
              .exists(suffix, oldObject.metadata.name == params.?status.?volume.orValue('') + suffix)
              && !params.?status.?nodesWithVolumes.orValue([]).exists(node, oldObject.metadata.name == params.status.volume + '-' + node)
            messageExpression: "'the Cluster ' + params.metadata.name + ' has spec.deletionProtection; set it to false first'"
            reason: Forbidden
        ---
        apiVersion: admissionregistration.k8s.io/v1
        kind: ValidatingAdmissionPolicyBinding
        metadata: {name: protected-volumes.kapell.io, labels: {kapell.io/guards-clusters: "true"}}
        spec:
          policyName: protected-volumes.kapell.io
          validationActions: [Deny]
          paramRef: {selector: {}, parameterNotFoundAction: Allow}
        ---
        apiVersion: admissionregistration.k8s.io/v1
        kind: ValidatingAdmissionPolicy
        metadata: {name: protected-namespaces.kapell.io, labels: {kapell.io/guards-clusters: "true"}}
        spec:
          paramKind: {apiVersion: kapell.io/v1alpha1, kind: Cluster}
          failurePolicy: Fail
          matchConstraints:
            resourceRules: [{apiGroups: [""], apiVersions: [v1], resources: [namespaces], operations: [DELETE]}]
          validations:
          - expression: params.metadata.namespace != oldObject.metadata.name || !params.spec.?deletionProtection.orValue(false)
            messageExpression: "'the Cluster ' + params.metadata.name + ' has spec.deletionProtection; set it to false first'"
            reason: Forbidden
        ---
        apiVersion: admissionregistration.k8s.io/v1
        kind: ValidatingAdmissionPolicyBinding
        metadata: {name: protected-namespaces.kapell.io, labels: {kapell.io/guards-clusters: "true"}}
        spec:
          policyName: protected-namespaces.kapell.io
          validationActions: [Deny]
          paramRef: {selector: {}, parameterNotFoundAction: Allow}
        ---
        apiVersion: admissionregistration.k8s.io/v1
        kind: ValidatingAdmissionPolicy
        metadata: {name: protected-kind.kapell.io, labels: {kapell.io/guards-clusters: "true"}}
        spec:
          matchConstraints:
            resourceRules:
            - {apiGroups: [apiextensions.k8s.io], apiVersions: ["*"], resources: [customresourcedefinitions], operations: [DELETE]}
          validations:
          - expression: oldObject.metadata.name != 'clusters.kapell.io'
            message: >-
              this would delete all hosted clusters, also protected ones. To remove hosting, first run
              kubectl delete validatingadmissionpolicybindings,validatingadmissionpolicies -l kapell.io/guards-clusters
            reason: Forbidden
        ---
        apiVersion: admissionregistration.k8s.io/v1
        kind: ValidatingAdmissionPolicyBinding
        metadata: {name: protected-kind.kapell.io, labels: {kapell.io/guards-clusters: "true"}}
        spec:
          policyName: protected-kind.kapell.io
          validationActions: [Deny]
        ---
        apiVersion: admissionregistration.k8s.io/v1
        kind: ValidatingAdmissionPolicy
        metadata: {name: hosting-manager.kapell.io}
        spec:
          matchConstraints:
            resourceRules:
            - apiGroups: ["", networking.k8s.io, policy, kapell.io]
              apiVersions: ["*"]
              resources: [pods, pods/resize, persistentvolumeclaims, secrets, networkpolicies, poddisruptionbudgets, clusters]
              operations: [CREATE, UPDATE, DELETE]
            - {apiGroups: [coordination.k8s.io], apiVersions: ["*"], resources: [leases], operations: [CREATE]}
          matchConditions:
          - name: manager
            expression: request.userInfo.username in ['system:kapell-hosting', 'system:serviceaccount:kube-system:kapell-hosting']
          variables:
          - {name: resource, expression: request.resource.resource}
          - {name: target, expression: "oldObject == null ? object : oldObject"}
          validations:
          - expression: >-
              variables.resource in ['clusters', 'leases'] || variables.target.metadata.?labels[?'kapell.io/cluster'].hasValue()
              || variables.target.metadata.?ownerReferences.orValue([]).exists(o, o.apiVersion.startsWith('kapell.io/'))
            message: the manager writes only objects that have the label kapell.io/cluster, or a Cluster as their owner
          - expression: variables.resource != 'clusters' || object.spec == oldObject.spec
            message: the manager does not change a Cluster's spec
          - expression: variables.resource != 'leases' || (request.namespace == 'kube-system' && object.metadata.name == 'kapell-hosting')
            message: the manager creates only its own Lease
          - expression: variables.resource != 'secrets' || variables.target.type == 'Opaque'
            message: the manager writes no tokens of the managing cluster
          - expression: variables.resource != 'pods' || oldObject != null || object.spec.?serviceAccountName.orValue('') in ['', 'default']
            message: the manager's pods have only the default service account
        ---
        apiVersion: admissionregistration.k8s.io/v1
        kind: ValidatingAdmissionPolicyBinding
        metadata: {name: hosting-manager.kapell.io}
        spec:
          policyName: hosting-manager.kapell.io
          validationActions: [Deny]
        ---
        apiVersion: rbac.authorization.k8s.io/v1
        kind: ClusterRole
        metadata: {name: "kapell:hosting"}
        rules:
        - {apiGroups: [kapell.io], resources: [clusters], verbs: [get, list, watch, patch]}
        - {apiGroups: [kapell.io], resources: [clusters/status], verbs: [patch]}
        - {apiGroups: [kapell.io], resources: [clusters/finalizers], verbs: [update]}
        - {apiGroups: [""], resources: [pods, persistentvolumeclaims], verbs: [get, list, watch, create, patch, delete]}
        - {apiGroups: [""], resources: [pods/resize], verbs: [patch]}
        - {apiGroups: [""], resources: [secrets], verbs: [get, list, watch, create, patch]}
        - {apiGroups: [""], resources: [namespaces], verbs: [get, list, watch]}
        - {apiGroups: [""], resources: [limitranges], verbs: [list, watch]}
        - {apiGroups: [""], resources: [resourcequotas], verbs: [list]}
        - {apiGroups: [""], resources: [events], verbs: [create, patch]}
        - {apiGroups: [networking.k8s.io], resources: [networkpolicies], verbs: [get, list, watch, create, patch]}
        - {apiGroups: [policy], resources: [poddisruptionbudgets], verbs: [get, list, watch, create, patch, delete]}
        - {apiGroups: [coordination.k8s.io], resources: [leases], verbs: [create]}
        - {apiGroups: [coordination.k8s.io], resources: [leases], resourceNames: [kapell-hosting], verbs: [get, update]}
        ---
        apiVersion: rbac.authorization.k8s.io/v1
        kind: ClusterRole
        metadata: {name: "kapell:edit-clusters", labels: {rbac.authorization.k8s.io/aggregate-to-edit: "true"}}
        rules:
        - {apiGroups: [kapell.io], resources: [clusters], verbs: [get, list, watch, create, update, patch, delete, deletecollection]}
        - {apiGroups: [""], resources: [pods, persistentvolumeclaims], verbs: [list]}
        ---
        apiVersion: rbac.authorization.k8s.io/v1
        kind: ClusterRole
        metadata: {name: "kapell:view-clusters", labels: {rbac.authorization.k8s.io/aggregate-to-view: "true"}}
        rules:
        - {apiGroups: [kapell.io], resources: [clusters], verbs: [get, list, watch]}
        - {apiGroups: [""], resources: [persistentvolumeclaims], verbs: [list]}

        """;

    /// <summary>The definitions, and two routers behind a LoadBalancer, one of which is the manager.</summary>
    public static string ForAnyCluster(string image, string address, int port, string domain = "") => Definitions + $$$"""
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
          replicas: 2
          strategy: {type: RollingUpdate}
          selector: {matchLabels: {app: kapell-hosting}}
          template:
            metadata: {labels: {app: kapell-hosting}}
            spec:
              serviceAccountName: kapell-hosting
              topologySpreadConstraints:
              - topologyKey: kubernetes.io/hostname
                maxSkew: 1
                whenUnsatisfiable: ScheduleAnyway
                labelSelector: {matchLabels: {app: kapell-hosting}}
              tolerations:
              - {key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: 0}
              securityContext: {runAsUser: 65532, runAsNonRoot: true, seccompProfile: {type: RuntimeDefault}}
              containers:
              - name: manager
                image: {{{Text(image)}}}
                command: [kapell, hosting, {{{Text("--image=" + image)}}}, {{{Text("--address=" + address)}}},
                  {{{Text("--domain=" + domain)}}}]
                readinessProbe: {tcpSocket: {port: {{{HostingSettings.Port}}}}, periodSeconds: 2}
                securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
        ---
        apiVersion: policy/v1
        kind: PodDisruptionBudget
        metadata: {name: kapell-hosting, namespace: kube-system}
        spec: {maxUnavailable: 1, selector: {matchLabels: {app: kapell-hosting}} }
        ---
        apiVersion: v1
        kind: Service
        metadata: {name: kapell-hosting, namespace: kube-system}
        spec:
          type: LoadBalancer
          selector: {app: kapell-hosting}
          ports: [{port: {{{port}}}, targetPort: {{{HostingSettings.Port}}}}]

        """;

    /// <summary>Quotes a text for JSON or YAML.</summary>
    private static string Text(string text) => JsonValue.Create(text).ToJsonString();
}
