# Tests services, DNS and network policies, from a pod and from the node.
apply <<'Y'
apiVersion: v1
kind: Namespace
metadata: {name: net}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web, namespace: net}
spec:
  replicas: 2
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: http
        image: busybox
        command: [sh, -c, "mkdir /www; hostname > /www/index.html; exec busybox httpd -f -p 8080 -h /www"]
        readinessProbe: {httpGet: {path: /, port: 8080}, periodSeconds: 1}
---
apiVersion: v1
kind: Service
metadata: {name: web, namespace: net}
spec:
  type: NodePort
  selector: {app: web}
  ports: [{name: http, port: 80, targetPort: 8080, nodePort: 31080}]
---
apiVersion: v1
kind: Service
metadata: {name: sticky, namespace: net}
spec: {selector: {app: web}, sessionAffinity: ClientIP, ports: [{port: 80, targetPort: 8080}]}
---
apiVersion: v1
kind: Service
metadata: {name: balanced, namespace: net}
spec: {type: LoadBalancer, selector: {app: web}, ports: [{port: 18081, targetPort: 8080}]}
---
apiVersion: v1
kind: Service
metadata: {name: crew, namespace: net}
spec: {clusterIP: None, selector: {app: crew}, ports: [{name: http, port: 8080}]}
---
apiVersion: v1
kind: Service
metadata: {name: outside, namespace: net}
spec: {type: ExternalName, externalName: web.net.svc.cluster.local}
---
apiVersion: v1
kind: Pod
metadata: {name: member, namespace: net, labels: {app: crew}}
spec:
  hostname: first
  subdomain: crew
  terminationGracePeriodSeconds: 1
  containers: [{name: a, image: busybox, command: [sh, -c, "mkdir /www; echo member > /www/index.html; exec busybox httpd -f -p 8080 -h /www"]}]
---
apiVersion: v1
kind: ConfigMap
metadata: {name: values, namespace: net}
data: {one: "1"}
---
apiVersion: v1
kind: Pod
metadata: {name: client, namespace: net, labels: {app: client}}
spec:
  terminationGracePeriodSeconds: 1
  containers:
  - name: a
    image: nginx
    env: [{name: HOSTS, valueFrom: {fieldRef: {fieldPath: status.hostIPs}}}]
    envFrom: [{prefix: "1-a.b ", configMapRef: {name: values}}]
Y
in_pod() { kubectl -n net exec client -- "$@"; }
get() { in_pod timeout 3 wget -q -O - "$1"; }
ask() { in_pod nslookup "$@"; }
# answers URL COUNT: prints the number of distinct responses to COUNT requests.
answers() { for ((i = 0; i < $2; i++)); do get "$1"; done | sort -u | wc -l; }
soon "the pods of the services run" 60 "2/2 .*" kubectl -n net get deployment web
soon "and the clients" 30 "Running Running" kubectl -n net get pods client member -o jsonpath='{.items[*].status.phase}'
soon "a service has a name in a pod" 15 "^web-" get http://web/
soon "also its long one" 10 "^web-" get http://web.net.svc.cluster.local/
soon "both pods answer" 10 "^2$" answers http://web/ 30
want "one pod answers a client that is to stay with it" "^1$" answers http://sticky/ 15
cluster=$(kubectl -n net get service web -o jsonpath='{.spec.clusterIP}')
node=$(kubectl get nodes -o jsonpath='{.items[0].status.addresses[?(@.type=="InternalIP")].address}')
soon "the node reaches the service's address" 10 "^web-" curl -s --max-time 2 "http://$cluster/"
soon "a node port, from the node" 10 "^web-" curl -s --max-time 2 "http://$node:31080/"
soon "and from a pod" 10 "^web-" get "http://$node:31080/"
soon "a load balancer gets the node's address" 10 "^$node$" kubectl -n net get service balanced -o jsonpath='{.status.loadBalancer.ingress[0].ip}'
soon "and answers there" 10 "^web-" curl -s --max-time 2 "http://$node:18081/"
member=$(kubectl -n net get pod member -o jsonpath='{.status.podIP}')
want "A: a service" "Address: +$cluster" ask web.net.svc.cluster.local
soon "A: a pod with a host name" 10 "Address: +$member" ask first.crew.net.svc.cluster.local
want "A: a pod by its address" "Address: +$member" ask "${member//./-}.net.pod.cluster.local"
want "CNAME: an external name" "canonical name = web.net.svc.cluster.local" ask -type=cname outside.net.svc.cluster.local
soon "SRV: a port" 10 "service = 0 [0-9]+ 8080 first.crew.net.svc.cluster.local" ask -type=srv _http._tcp.crew.net.svc.cluster.local
want "PTR: an address" "name = web.net.svc.cluster.local" ask "$cluster"
want "TXT: the version of the rules" '"1.1.0"' ask -type=txt dns-version.cluster.local
want "variables with any prefix" "^1-a.b one=1$" in_pod env
want "the addresses of the node" "^HOSTS=$node" in_pod env
apply <<'Y'
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: only-members, namespace: net}
spec: {podSelector: {matchLabels: {app: web}}, ingress: [{from: [{podSelector: {matchLabels: {app: crew}}}], ports: [{port: 8080}]}]}
Y
refused() { output_matches '^refused$' in_pod sh -c 'timeout 3 wget -q -O - http://web/ || echo refused'; }
eventually "a policy keeps others out" 10 refused
soon "and lets in whom it names" 10 "^web-" kubectl -n net exec member -- wget -q -O - http://web/
kubectl -n net delete networkpolicy only-members >/dev/null
soon "without it all are back" 10 "^web-" get http://web/
# UDP: expose the cluster DNS through a second service that uses the same port for UDP and TCP.
names=$(kubectl -n kube-system get endpointslices -l kubernetes.io/service-name=kube-dns -o jsonpath='{.items[0].endpoints[0].addresses[0]}')
apply <<Y
apiVersion: v1
kind: Service
metadata: {name: names, namespace: net}
spec: {type: NodePort, ports: [{name: udp, protocol: UDP, port: 53, nodePort: 31053}, {name: tcp, port: 53, nodePort: 31053}]}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: names, namespace: net, labels: {kubernetes.io/service-name: names}}
addressType: IPv4
ports: [{name: udp, protocol: UDP, port: 53}, {name: tcp, port: 53}]
endpoints: [{addresses: [$names]}]
Y
second=$(kubectl -n net get service names -o jsonpath='{.spec.clusterIP}')
soon "UDP to a service" 10 "Address: +$cluster" ask web.net.svc.cluster.local "$second"
soon "and to the node's port" 10 "Address: +$cluster" ask web.net.svc.cluster.local "$node:31053"
check "TCP on the same port" in_pod sh -c "telnet $second 53 </dev/null"
# A service without a selector, with two user-managed EndpointSlices that each have their own address and port.
pods=$(kubectl -n net get pods -l app=web -o jsonpath='{.items[*].status.podIP}')
apply <<Y
apiVersion: v1
kind: Service
metadata: {name: own, namespace: net}
spec: {ports: [{name: http, port: 80}]}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: own-1, namespace: net, labels: {kubernetes.io/service-name: own}}
addressType: IPv4
ports: [{name: http, port: 8080}]
endpoints: [{addresses: [${pods% *}]}]
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: own-2, namespace: net, labels: {kubernetes.io/service-name: own}}
addressType: IPv4
ports: [{name: http, port: 8080}]
endpoints: [{addresses: [$member]}]
Y
soon "slices of somebody else lead to both" 15 "^2$" answers http://own/ 20
kubectl delete namespace net --wait=false >/dev/null
